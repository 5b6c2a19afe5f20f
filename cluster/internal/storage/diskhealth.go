package storage

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	raftwal "github.com/hashicorp/raft-wal"

	"github.com/semserver/semserver/internal/wakeup"
)

const (
	stallThreshold      = 2 * time.Second
	healthCheckInterval = 500 * time.Millisecond
	healthLogInterval   = 10 * time.Second
	// maxFailure is how long writes of one kind may keep failing before the process ends.
	maxFailure = 30 * time.Second
)

// diskOp is a kind of write. Writes of the same kind never overlap.
type diskOp int

const (
	opAppend     diskOp = iota // appending entries to the log
	opReserve                  // reserving space for the log
	opTerm                     // saving the term or the vote
	opLowerBound               // saving the log's lower bound
	opFileCheck                // no write, but a check that the written files are still in place
	numDiskOps
)

// diskHealth detects failed and stalled writes, like Pebble's disk health check. A failure lasts until
// a write of the same kind succeeds. One that does not pass is fatal.
type diskHealth struct {
	logger *slog.Logger
	fatal  func(error) // see Options.Fatal; may be nil

	mu           sync.Mutex
	started      [numDiskOps]time.Time // zero unless a write is in progress
	result       [numDiskOps]error     // the error of the last finished write, or nil
	failingSince [numDiskOps]time.Time // when result became an error; valid while it is one
	lastDuration time.Duration         // of the last finished write of any kind

	// logMu guards the fields below. It is separate from mu, because the logger may write to the stalled disk.
	logMu       sync.Mutex
	outageStart time.Time // zero while the disk is healthy
	lastLogged  time.Time // zero while the disk is healthy
}

// track runs write and records its progress and result.
func (h *diskHealth) track(op diskOp, write func() error) error {
	h.mu.Lock()
	h.started[op] = time.Now()
	h.mu.Unlock()

	err := write()

	h.mu.Lock()
	h.lastDuration = time.Since(h.started[op])
	h.started[op] = time.Time{}
	h.mu.Unlock()

	h.record(op, err)
	return err
}

// record sets the result of an operation, and reports a failure.
func (h *diskHealth) record(op diskOp, err error) {
	h.mu.Lock()
	if h.result[op] == nil {
		h.failingSince[op] = time.Now()
	}
	h.result[op] = err
	since := h.failingSince[op]
	h.mu.Unlock()

	if err == nil {
		return
	}
	h.report()
	if h.fatal != nil && needsRestart(err, time.Since(since)) {
		h.fatal(fmt.Errorf("cannot write to the data directory any more: %w; check the disk and restart the node", err))
	}
}

// lastResult returns the result of the last finished operation of a kind.
func (h *diskHealth) lastResult(op diskOp) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.result[op]
}

// needsRestart reports whether there is no point in waiting for a failure to pass.
func needsRestart(err error, failingFor time.Duration) bool {
	// raft-wal tries only once to start the next segment. Open finishes that rotation.
	if errors.Is(err, raftwal.ErrSealed) {
		return true
	}

	// A full disk needs no restart. The log is intact and its saved lower bound is still valid, so the node goes on as
	// soon as there is space. Although space is reserved for the log, even an append can fail in this way: after a start
	// on a full volume, the current segment can be a sparse file.
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return false
	}
	return failingFor >= maxFailure
}

// err returns an error while a write is stalled, or the last one of its kind has failed.
func (h *diskHealth) err() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	for op, started := range h.started {
		if !started.IsZero() && time.Since(started) >= stallThreshold {
			return fmt.Errorf("disk write stalled for %v", time.Since(started).Truncate(time.Second))
		}
		if err := h.result[op]; err != nil {
			return fmt.Errorf("disk write failed: %w", err)
		}
	}
	return nil
}

// stall returns the age of the oldest write in progress, or 0.
func (h *diskHealth) stall() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	var oldest time.Duration
	for _, started := range h.started {
		if !started.IsZero() {
			oldest = max(oldest, time.Since(started))
		}
	}
	return oldest
}

// latency returns the stall or the duration of the last finished write, whichever is longer.
func (h *diskHealth) latency() time.Duration {
	stall := h.stall() // first, so that a write that finishes in between is not missed

	h.mu.Lock()
	defer h.mu.Unlock()
	return max(stall, h.lastDuration)
}

// run reports stalls and recoveries until ctx is canceled.
func (h *diskHealth) run(ctx context.Context) {
	for wakeup.Sleep(ctx, healthCheckInterval, nil) {
		h.report()
	}
}

// report logs the start of an outage, a reminder every healthLogInterval, and the recovery.
func (h *diskHealth) report() {
	h.logMu.Lock()
	defer h.logMu.Unlock()
	err := h.err()
	now := time.Now()

	if err == nil {
		if !h.outageStart.IsZero() {
			h.logger.Info("disk recovered", "duration", now.Sub(h.outageStart).Round(time.Millisecond))
		}
		h.outageStart = time.Time{}
		h.lastLogged = time.Time{}
		return
	}

	if h.outageStart.IsZero() {
		h.outageStart = now
	}
	if now.Sub(h.lastLogged) >= healthLogInterval {
		h.lastLogged = now
		h.logger.Error("cannot write to disk", "error", err, "duration", now.Sub(h.outageStart).Round(time.Second))
	}
}

// trackedLog reports the writes of parallelLog to diskHealth.
type trackedLog struct {
	raft.LogStore
	health *diskHealth
}

// StoreLogs implements raft.LogStore.
func (l trackedLog) StoreLogs(entries []*raft.Log) error {
	return l.health.track(opAppend, func() error { return l.LogStore.StoreLogs(entries) })
}
