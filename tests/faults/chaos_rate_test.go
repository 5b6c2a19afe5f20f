package faults

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
)

// Each round also has a semaphore with one grant per ratePeriod. The period is longer than an election or a restart, so
// a leader that forgot the bucket would grant too early.
const (
	rateKey      = "paced"
	ratePeriod   = 3 * time.Second
	rateInterval = 50 * time.Millisecond // between the requests to one node
)

// rateWitness asks every node for grants of the paced semaphore, and notes when they were made.
type rateWitness struct {
	mu     sync.Mutex
	grants []pacedGrant
}

// pacedGrant was made at some time between sent and received.
type pacedGrant struct {
	token          int64
	sent, received time.Time
}

// run polls one node until ctx is canceled. It does not wait in the queue, so that each grant's time is known closely.
func (w *rateWitness) run(ctx context.Context, addr string) {
	client := &retrier{addrs: []string{addr}}
	defer client.disconnect()
	ticker := time.NewTicker(rateInterval)
	defer ticker.Stop()

	for ; ctx.Err() == nil; <-ticker.C {
		sent := time.Now()
		reply, err := client.once("SEM.ACQUIRE", rateKey, "LEASE", 1000)
		if err != nil {
			client.disconnect()
			continue
		}
		g, err := resptest.AsGrant(reply)
		if err != nil {
			continue // no permit
		}
		w.mu.Lock()
		w.grants = append(w.grants, pacedGrant{token: g.Token, sent: sent, received: time.Now()})
		w.mu.Unlock()
	}
}

// verifyRate reports two grants that were certainly less than a period apart. All calls of run must have returned.
func (r *runner) verifyRate() {
	r.Helper()
	grants := r.rate.grants
	r.Logf("%d grants of the paced semaphore", len(grants))
	if len(grants) == 0 && r.round.duration >= time.Minute { // in a short round, every reply can be lost
		r.Error("the paced semaphore has granted nothing")
	}

	slices.SortFunc(grants, func(a, b pacedGrant) int { return int(a.token - b.token) })
	for i := 1; i < len(grants); i++ {
		if gap := grants[i].received.Sub(grants[i-1].sent); gap < ratePeriod {
			r.Errorf("the rate is one per %v, but tokens %d and %d were granted within %v", ratePeriod, grants[i-1].token, grants[i].token, gap)
		}
	}
}
