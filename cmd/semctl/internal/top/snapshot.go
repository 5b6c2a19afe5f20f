package top

import (
	"context"
	"iter"
	"time"

	"github.com/semserver/semserver/client"
)

// maxDetailRows limits how many holders, waiters and groups a snapshot includes.
const maxDetailRows = 1000

// snapshot is the result of one refresh.
type snapshot struct {
	takenAt    time.Time
	semaphores []semaphore
	nodes      []client.Fields
	open       string // the semaphore that holders, waiters and groups belong to
	holders    []client.HolderInfo
	waiters    []client.WaiterInfo
	groups     []client.GroupInfo
}

// semaphore is the reply to SEM.INFO, with rates since the previous snapshot.
type semaphore struct {
	client.Info
	grantRate float64 // per second
	meanWait  time.Duration
}

// usage returns the share of the capacity that is unavailable. It can exceed 1 after a resize.
func (s semaphore) usage() float64 {
	taken := s.InUse + s.Quarantined
	if s.Capacity == 0 {
		return float64(min(1, taken+s.Waiters))
	}
	return float64(taken) / float64(s.Capacity)
}

// takeSnapshot reads the semaphores, the nodes and, if open is not empty, its holders and waiters, or its groups.
func takeSnapshot(ctx context.Context, c *client.Client, cfg Config, open string, groups bool) (s snapshot, err error) {
	infos, err := collect(c.Semaphores(ctx, cfg.Pattern), int(cfg.Limit))
	if err != nil {
		return s, err
	}
	s.takenAt, s.open = time.Now(), open
	for _, info := range infos {
		s.semaphores = append(s.semaphores, semaphore{Info: info})
	}
	s.nodes, _ = c.Nodes(ctx) // optional: Redis mode has no nodes, and the user may lack permission
	if open == "" {
		return s, nil
	}
	if groups {
		s.groups, err = collect(c.Groups(ctx, open), maxDetailRows)
		return s, err
	}
	if s.holders, err = collect(c.Holders(ctx, open), maxDetailRows); err != nil {
		return s, err
	}
	s.waiters, err = collect(c.Waiters(ctx, open), maxDetailRows)
	return s, err
}

func collect[T any](items iter.Seq2[T, error], limit int) (all []T, _ error) {
	for item, err := range items {
		if err != nil {
			return nil, err
		}
		if all = append(all, item); len(all) == limit {
			break
		}
	}
	return all, nil
}

// computeRates derives the rates from the counters of the previous snapshot.
func (s *snapshot) computeRates(previous snapshot) {
	before := make(map[string]semaphore, len(previous.semaphores))
	for _, old := range previous.semaphores {
		before[old.Name] = old
	}
	for i := range s.semaphores {
		sem := &s.semaphores[i]
		old, ok := before[sem.Name]
		if !ok {
			continue
		}
		// Counters restart when a semaphore is deleted and created again.
		now := sem.Counters
		then := old.Counters
		grants := max(0, now.GrantsImmediate-then.GrantsImmediate) + max(0, now.GrantsWaited-then.GrantsWaited)
		sem.grantRate = float64(grants) / s.takenAt.Sub(previous.takenAt).Seconds()

		waits := max(0, now.GrantsWaited-then.GrantsWaited) + max(0, now.WaitTimeouts-then.WaitTimeouts)
		if waits > 0 {
			waited := max(0, now.WaitTotal-then.WaitTotal)
			sem.meanWait = (waited / time.Duration(waits)).Truncate(time.Millisecond)
		}
	}
}
