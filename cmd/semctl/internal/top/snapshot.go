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
	details
}

// details are the holders, waiters and groups of the open semaphore. Only the lists that location shows are
// filled.
type details struct {
	location location
	holders  []client.HolderInfo
	waiters  []client.WaiterInfo
	groups   []client.GroupInfo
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
		return float64(min(1, taken+s.Waiters)) // avoid dividing by 0: full if anybody holds or waits, and otherwise empty
	}
	return float64(taken) / float64(s.Capacity)
}

// takeSnapshot reads the semaphores, the nodes, and the details that a location shows.
func takeSnapshot(ctx context.Context, c *client.Client, cfg Config, l location) (snapshot, error) {
	infos, err := collect(c.Semaphores(ctx, cfg.Pattern), int(cfg.Limit))
	if err != nil {
		return snapshot{}, err
	}
	s := snapshot{takenAt: time.Now()}
	for _, info := range infos {
		s.semaphores = append(s.semaphores, semaphore{Info: info})
	}

	s.nodes, _ = c.Nodes(ctx) // optional: Redis mode has no nodes, and the user may lack permission
	s.details, err = readDetails(ctx, c, l)
	return s, err
}

func readDetails(ctx context.Context, c *client.Client, l location) (details, error) {
	d := details{location: l}
	var err error
	switch l.screen {
	case holdersScreen:
		d.holders, err = collect(c.Holders(ctx, l.semaphore), maxDetailRows)
		if err != nil {
			return details{}, err
		}
		d.waiters, err = collect(c.Waiters(ctx, l.semaphore), maxDetailRows)
	case groupsScreen:
		d.groups, err = collect(c.Groups(ctx, l.semaphore), maxDetailRows)
	}
	return d, err
}

// collect returns the first items, up to limit.
func collect[T any](items iter.Seq2[T, error], limit int) ([]T, error) {
	var all []T
	for item, err := range items {
		if err != nil {
			return nil, err
		}
		all = append(all, item)
		if len(all) == limit {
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

		// The counters restart when a semaphore is deleted and created again, so a difference can be negative.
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
