package client

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestFailOpenAppliesOnlyToOutages(t *testing.T) {
	try := func(want error, addrs ...string) *Permit {
		t.Helper()
		return start(t.Context(), t, open(t, Config{Addrs: addrs, RetryTimeout: -1}), FailOpen())(want)
	}
	try(ErrRejected, testutil.RejectingServer(t, "DENIED protected mode"))
	try(ErrRejected, "/missing", testutil.RejectingServer(t, "ERR unknown command"))
	try(ErrUnavailable, "/missing", testutil.RejectingServer(t, "MAXCLIENTS full"))
	try(&Error{Code: "NOAUTH"}, scripted(t, "-NOAUTH log in\r\n").Addr())

	p := try(nil, "/missing")
	wantEqual(t, "Held, Token, Slot, Err", fmt.Sprint(p.Held(), p.Token(), p.Slot(), p.Err()), "false 0 -1 <nil>")
	wantErr(t, p.Outage(), ErrUnavailable)
	wantErr(t, p.Release(), nil)
}

func TestWaitThroughOutageEndsWithWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openInBubble(t, Config{Addrs: []string{"/missing"}})
		begin := time.Now()
		_, err := c.Acquire(t.Context(), "s", WaitThroughOutage(), Wait(time.Minute))
		wantErr(t, err, ErrUnavailable)
		wantEqual(t, "wait", time.Since(begin).Truncate(time.Second), time.Minute)
	})
}

func TestWaitThroughOutageRetriesOnlyOutages(t *testing.T) {
	try := func(want error, addr string) {
		t.Helper()
		start(t.Context(), t, open(t, Config{Addrs: []string{addr}, RetryTimeout: -1}), WaitThroughOutage())(want)
	}
	try(ErrRejected, testutil.RejectingServer(t, "DENIED protected mode"))

	const down = "-CLUSTERDOWN no leader\r\n"
	try(ErrNoSemaphore, scripted(t, down, down, "-NOSEM no such semaphore\r\n").Addr())
}

func TestRequestsOverFailOpenLimitKeepRetrying(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openInBubble(t, Config{Addrs: []string{"/missing"}})
		begin := time.Now()
		starts := make([]time.Duration, 5)
		for i := range starts {
			go c.Do(t.Context(), "s", func(context.Context, *Permit) error {
				starts[i] = (time.Since(begin) - DefaultRetryTimeout).Truncate(3 * outageGrace)
				time.Sleep(time.Minute)
				return nil
			}, FailOpen(), FailOpenLimit(2))
			synctest.Wait()
		}

		_, err := c.Acquire(t.Context(), "s", FailOpen(), FailOpenLimit(2), Wait(30*time.Second))
		wantErr(t, err, ErrUnavailable)
		wantEqual(t, "wait", time.Since(begin).Truncate(2*outageGrace), 30*time.Second)
		acquire(t, c, FailOpen()).Release() // it has no limit

		time.Sleep(5 * time.Minute)
		synctest.Wait()
		slices.Sort(starts) // requests take a free place in no fixed order
		wantEqual(t, "starts", fmt.Sprint(starts), "[0s 0s 1m0s 1m0s 2m0s]")
		wantEqual(t, "entries left", len(c.failOpen.running), 0)
	})
}

func TestFailOpenDelaySpreadsStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openInBubble(t, Config{Addrs: []string{"/missing"}, RetryTimeout: -1})
		var delays []time.Duration
		for range 50 {
			begin := time.Now()
			acquire(t, c, FailOpen(), FailOpenDelay(10*time.Second), Wait(0)).Release()
			delays = append(delays, time.Since(begin))
		}
		if slices.Max(delays)-slices.Min(delays) < 5*time.Second || slices.Max(delays) > 10*time.Second+2*outageGrace {
			t.Errorf("delays = %v, want them spread over 10s", delays)
		}
	})
}

func TestFailOpenWorkOutlastsLease(t *testing.T) {
	f := setup(t)
	network := f.proxy()
	c, advance := openWithClock(t, Config{Addrs: []string{network.Addr}, RetryTimeout: -1})
	p := acquire(t, c, Lease(time.Minute), FailOpen())
	network.Shut()
	advance(20 * time.Second)
	testutil.Until(t, "a renewal fails", func() bool { return p.RenewErr() != nil })

	advance(time.Minute)

	<-p.Lost()
	wantErr(t, p.Err(), ErrNotRenewed)
	wantErr(t, p.Context().Err(), nil)
	start(t.Context(), t, c, FailOpen(), FailOpenLimit(1), Wait(0))(ErrUnavailable)
	wantErr(t, p.Release(), nil)
	acquire(t, c, FailOpen(), FailOpenLimit(1), Wait(0)).Release()
}

func TestFailOpenWorkIsCanceledByOtherLosses(t *testing.T) {
	for reply, want := range map[string]error{notHeld: ErrNotHeld, "-NOPERM x\r\n": ErrNotRenewed} {
		c, advance := connectWithClock(t, scripted(t, granted, reply).Addr())
		p := acquire(t, c, FailOpen())
		advance(20 * time.Second)
		testutil.Until(t, "the server answers the renewal", func() bool { return p.RenewErr() != nil || p.Err() != nil })

		advance(time.Minute)

		<-p.Context().Done()
		wantErr(t, p.Release(), want)
	}
}

// The server passes all health checks, so no new connection marks its recovery.
func TestLimitedRequestGetsPermitWhenServerRecovers(t *testing.T) {
	t.Parallel()
	s := scripted(t, down, down, granted)
	c := open(t, Config{Addrs: []string{s.Addr()}, RetryTimeout: -1})
	unguarded := acquire(t, c, FailOpen(), FailOpenLimit(1))
	wantEqual(t, "first request holds a permit", unguarded.Held(), false)

	limited := start(t.Context(), t, c, FailOpen(), FailOpenLimit(1))

	wantEqual(t, "second request holds a permit", limited(nil).Held(), true)
}

// Renewals can fail although the server passes its health checks. That is not an outage.
func TestFailOpenWorkOutlastsLeaseOnlyIfServerIsUnreachable(t *testing.T) {
	healthy := newConnection(t.Context(), "healthy", nil, nil)
	leaderless := newConnection(t.Context(), "leaderless", nil, nil)
	leaderless.onPing(errClusterDown)

	for name, tt := range map[string]struct {
		state failoverState
		want  bool
	}{
		"healthy":        {failoverState{conn: healthy}, false},
		"no leader":      {failoverState{conn: leaderless}, true},
		"reconnecting":   {failoverState{}, true},
		"down":           {failoverState{failure: ErrUnavailable}, true},
		"full":           {failoverState{failure: unavailable(errMaxClients)}, false},
		"wrong password": {failoverState{failure: ErrRejected}, false},
	} {
		s := &permitState{
			client:  &Client{failover: &failover{state: tt.state}},
			renewer: &renewer{status: leaseStatus{renewing: true, err: unavailable(errClusterDown)}},
		}
		wantEqual(t, name, s.lostToOutage(ErrNotRenewed), tt.want)
	}
}

func TestDelayedRequestGetsPermitWhenServerRecovers(t *testing.T) {
	t.Parallel()
	s := scripted(t, down, granted)
	c := open(t, Config{Addrs: []string{s.Addr()}, RetryTimeout: -1})

	delayed := start(t.Context(), t, c, FailOpen(), FailOpenDelay(1000*time.Hour))

	wantEqual(t, "request holds a permit", delayed(nil).Held(), true)
}
