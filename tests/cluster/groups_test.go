package cluster

import (
	"testing"
	"time"
)

func TestGroupsRatesAndPausesSurviveFailures(t *testing.T) {
	t.Parallel()
	const hour = 3600_000
	s := startCluster(t)
	c := s.dial(0)
	c.Want("OK", "SEM.CREATE", "grouped", 5, "GROUPLIMIT", 1)
	c.Want("OK", "SEM.GROUP", "grouped", "acme", "LIMIT", 2, "WEIGHT", 3)
	c.Acquire("grouped", "GROUP", "acme", "PERMITS", 2, "LEASE", hour)
	c.Want("OK", "SEM.CREATE", "rated", 5, "RATE", 1, hour)
	c.Want(1, "SEM.RELEASE", "rated", c.Acquire("rated").Holder)
	c.Want("OK", "SEM.CREATE", "paused", 5)
	c.Want(hour, "SEM.PAUSE", "paused", hour)
	check := func() {
		t.Helper()
		c := s.dial(s.leader())
		c.Want("[0 [[acme 2 0 2 3]]]", "SEM.GROUPS", "grouped")
		for _, key := range []string{"grouped", "rated", "paused"} {
			c.Want(nil, "SEM.ACQUIRE", key, "GROUP", "acme")
		}
	}

	s.kill(s.leader())
	check()

	// Only these two have the latest log, so the next leader starts from a snapshot.
	for _, i := range s.running() {
		if err, failed := s.dial(i).MustDo("SEM.NODE", "SNAPSHOT").(error); failed {
			t.Fatalf("SEM.NODE SNAPSHOT: %v", err)
		}
	}
	for _, i := range s.running() {
		s.kill(i)
	}
	for i := range s.members {
		s.launch(i)
	}
	for i := range s.members {
		s.awaitReady(i)
	}
	check()
}

func TestNewLeaderEndsPausesAndRatePeriods(t *testing.T) {
	t.Parallel()
	const delay = 4 * time.Second
	s := startCluster(t)
	leader, follower := s.leader(), s.followers()[0]
	c, began := s.dial(follower), time.Now()
	c.Want("OK", "SEM.CREATE", "rated", 5, "RATE", 1, delay.Milliseconds())
	c.Acquire("rated", "HOLDER", "first", "PERSIST")
	c.Want("OK", "SEM.CREATE", "paused", 5)
	c.Want(2*delay.Milliseconds(), "SEM.PAUSE", "paused", 2*delay.Milliseconds())
	rated, paused := s.dial(follower), s.dial(follower)
	rated.MustSend("SEM.ACQUIRE", "rated", "WAIT", 600_000)
	paused.MustSend("SEM.ACQUIRE", "paused", "WAIT", 600_000)

	s.kill(leader)
	for i, waiter := range []*client{rated, paused} {
		waiter.Granted()
		if got, want := time.Since(began), time.Duration(i+1)*delay; got < want {
			t.Errorf("waiter %d was granted after %v, want at least %v", i, got, want)
		}
	}
}
