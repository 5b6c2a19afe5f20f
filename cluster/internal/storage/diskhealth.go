package storage

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	stallThreshold      = 2 * time.Second
	healthCheckInterval = 500 * time.Millisecond
	healthLogInterval   = 10 * time.Second
)

// diskOp is a kind of write. Writes of the same kind never overlap.
type diskOp int

const (
	opAppend diskOp = iota
	opReserve
	opTerm
	opLowerBound
	numDiskOps
)

// diskHealth detects failed and stalled writes, like Pebble's disk health check. A failure lasts until
// a write of the same kind succeeds.
type diskHealth struct {
	logger *slog.Logger

	mu      sync.Mutex
	started [numDiskOps]time.Time // zero unless a write is in progress
	result  [numDiskOps]error

	logMu         sync.Mutex // separate from mu, because the logger may write to the stalled disk
	since, logged time.Time  // zero while the disk is healthy
}

// track runs write and records its progress and result.
func (h *diskHealth) track(op diskOp, write func() error) error {
	h.mu.Lock()
	h.started[op] = time.Now()
	h.mu.Unlock()
	err := write()
	h.mu.Lock()
	h.started[op], h.result[op] = time.Time{}, err
	h.mu.Unlock()
	if err != nil {
		h.report()
	}
	return err
}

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

func (h *diskHealth) run(ctx context.Context) {
	for tick := time.Tick(healthCheckInterval); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
			h.report()
		}
	}
}

// report logs the start of an outage, a reminder every healthLogInterval, and the recovery.
func (h *diskHealth) report() {
	h.logMu.Lock()
	defer h.logMu.Unlock()
	switch err, now := h.err(), time.Now(); {
	case err != nil && now.Sub(h.logged) >= healthLogInterval:
		h.since, h.logged = cmp.Or(h.since, now), now
		h.logger.Error("cannot flush to disk", "error", err, "duration", now.Sub(h.since).Round(time.Second))
	case err == nil && !h.since.IsZero():
		h.logger.Info("disk recovered", "duration", now.Sub(h.since).Round(time.Millisecond))
		h.since, h.logged = time.Time{}, time.Time{}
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
