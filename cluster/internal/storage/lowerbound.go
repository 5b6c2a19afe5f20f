package storage

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	lowerBoundKey           = "LogLowerBound"
	lowerBoundInterval      = 10 * time.Second
	lowerBoundRetryInterval = time.Second
)

// lowerBound records in the stable store an index that the log or a snapshot is known to reach. If both end before
// that index at the next start, the node has lost data.
//
// Only an entry that is fsynced on this node and committed may become the bound. An uncommitted entry would cause a
// false alarm, because a follower may have to delete it.
type lowerBound struct {
	write func(index uint64) error // stores the bound durably
	index atomic.Uint64            // the bound in memory, which may be ahead of the one on disk

	mu     sync.Mutex  // serializes save
	saved  uint64      // argument of the last write
	failed atomic.Bool // the last write failed, so the value on disk is unknown
}

// raise moves the bound up in memory and returns its previous value.
func (b *lowerBound) raise(index uint64) uint64 {
	for {
		old := b.index.Load()
		if old >= index || b.index.CompareAndSwap(old, index) {
			return old
		}
	}
}

// lower moves the bound down and saves it.
func (b *lowerBound) lower(index uint64) error {
	b.index.Store(min(index, b.index.Load()))
	return b.save()
}

// save writes the bound if it has changed.
func (b *lowerBound) save() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	index := b.index.Load()
	if index == b.saved && !b.failed.Load() {
		return nil
	}
	err := b.write(index)
	b.saved = index
	b.failed.Store(err != nil)
	return err
}

// trySave saves a raised bound. After a failure the old bound still holds, and run tries again.
func (b *lowerBound) trySave() { _ = b.save() }

// run saves the bound periodically. It retries a failed write sooner, because the node is not ready
// until the write succeeds.
func (b *lowerBound) run(ctx context.Context) {
	periodic := time.Tick(lowerBoundInterval)
	retry := time.Tick(lowerBoundRetryInterval)
	for {
		select {
		case <-ctx.Done():
			return
		case <-periodic:
			b.trySave()
		case <-retry:
			if b.failed.Load() {
				b.trySave()
			}
		}
	}
}
