package client

import (
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testutil"
)

func TestExclusiveLeavesOtherGrantAlone(t *testing.T) {
	f := setup(t)
	p := acquire(t, f.direct, Holder("h"), Exclusive(), Lease(time.Hour))
	start(t.Context(), t, f.direct, Holder("h"), Exclusive(), Wait(time.Minute))(ErrHolderInUse)
	wantEqual(t, "renewals", f.info("renewals"), 0)
	wantErr(t, p.Release(), nil)
}

func TestExclusiveLeavesOtherWaiterAlone(t *testing.T) {
	f := setup(t)
	p := acquire(t, f.direct)
	first := start(t.Context(), t, f.direct, Holder("h"), Exclusive(), Wait(time.Minute))
	f.await("waiters", 1)
	start(t.Context(), t, f.direct, Holder("h"), Exclusive(), Wait(time.Minute))(ErrHolderInUse)
	p.Release()
	first(nil)
}

func TestExclusiveRetryAcceptsOnlyItsOwnGrant(t *testing.T) {
	for name, want := range map[string]error{"own": nil, "foreign": ErrHolderInUse} {
		t.Run(name, func(t *testing.T) {
			f := setup(t)
			// This server forwards the request and loses the reply.
			lossy := testutil.Serve(t, func(args []string) string {
				if args[0] == "SEM.POSITION" {
					return zero
				}
				f.direct.Acquire(t.Context(), "s", Holder("h"), Label(args[len(args)-1]))
				return testutil.HangUp
			})
			if want != nil {
				acquire(t, f.direct, Holder("h"), Exclusive())
			}
			start(t.Context(), t, connect(t, lossy.Addr(), f.addr), Holder("h"), Exclusive())(want)
			wantEqual(t, "in_use", f.info("in_use"), 1)
		})
	}
}

func TestExclusiveRetryWithoutPermissionToListWaiters(t *testing.T) {
	s := scripted(t, zero, testutil.HangUp, one, "-NOPERM x\r\n", granted)
	acquire(t, connect(t, s.Addr()), Holder("h"), Exclusive(), Wait(time.Minute))
}

func TestExclusiveDuringRollingUpgrade(t *testing.T) {
	s := scripted(t, "-ERR this command is not available until all nodes are upgraded\r\n", granted)
	acquire(t, connect(t, s.Addr()), Holder("h"), Exclusive())
}
