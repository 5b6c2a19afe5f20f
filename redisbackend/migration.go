package redisbackend

import (
	"slices"
	"time"

	"github.com/semserver/semserver/redisbackend/internal/conn"
)

const (
	// maxMigration is how long Do blocks while Redis is moving a hash slot. Our client libraries close a connection after
	// 2 seconds without a reply, and they need that connection to renew the permits of other semaphores.
	maxMigration = time.Second
	// stuckTTL is how long an unused worker remembers that its slot is stuck. A new worker would block Do again.
	stuckTTL = time.Minute
)

// migration tracks a series of calls that a Redis Cluster has refused because it is moving the worker's hash slot. A
// call with any other outcome resets the struct to its zero value.
type migration struct {
	err   error     // the last refusal, as clients get it
	since time.Time // of the first refusal
	stuck bool      // the refusals have lasted for more than maxMigration
}

// trackMigration updates w.migration with the error of a failed call. Once the slot is stuck, it unblocks the
// worker's requests.
func (w *worker) trackMigration(err error) {
	if !conn.IsMigrating(err) {
		w.migration = migration{}
		return
	}
	if w.migration.err == nil {
		w.migration.since = time.Now()
	}
	w.migration.err = migrationError(err)
	if time.Since(w.migration.since) <= maxMigration {
		return
	}

	if !w.migration.stuck {
		w.migration.stuck = true
		w.pool.Logger.Warn("a semaphore is unavailable until Redis has migrated its hash slot; if the migration was "+
			"interrupted, run `redis-cli --cluster fix HOST:PORT`", "semaphore", w.name, "error", err)
	}

	for _, o := range slices.Concat(w.inFlight, w.pending) {
		w.unblock(o)
	}
	w.pending = withoutFinished(w.pending)
}

// unblock lets Do return although the slot is stuck. An Acquire with a WAIT goes on waiting, and any other request fails.
func (w *worker) unblock(o *op) {
	if o.wait != nil {
		w.startWaiting(o)
	} else if o.blocksDo() {
		w.abandon(o, w.migration.err)
	}
}

// unavailableError returns the error for a request that Redis has not run in time.
func (w *worker) unavailableError() error {
	if w.migration.err != nil {
		return w.migration.err
	}
	return errUnavailable
}
