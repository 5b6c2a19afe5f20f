package client

import (
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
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

func TestExclusiveRetryLeavesOtherGrantAlone(t *testing.T) {
	f := setup(t)
	p := acquire(t, f.direct, Holder("h"), Exclusive())
	lossy := scripted(t, testutil.HangUp)
	start(t.Context(), t, connect(t, lossy.Addr(), f.addr), Holder("h"), Exclusive())(ErrHolderInUse)
	wantErr(t, p.Release(), nil)
}

func TestExclusiveKeepsLabel(t *testing.T) {
	f := setup(t)
	acquire(t, f.direct)
	start(t.Context(), t, f.direct, Holder("h"), Exclusive(), Label("backup"))
	f.await("waiters", 1)
	wantEqual(t, "label", f.head().Label, "backup")
}

func TestTakeoverEndsExclusiveWait(t *testing.T) {
	f := setup(t)
	p := acquire(t, f.direct)
	first := start(t.Context(), t, f.direct, Holder("h"), Exclusive())
	f.await("waiters", 1)
	second := start(t.Context(), t, f.direct, Holder("h"), Takeover())
	first(ErrHolderInUse)
	p.Release()
	second(nil)
}
