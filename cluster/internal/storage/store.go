package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Options configure a Store. Open requires only Dir.
type Options struct {
	// Dir is the data directory. Open creates it if necessary.
	Dir string
	// Recover is the RecoveryPoint at which the caller may call Store.Recover. Only that opens a diverged directory.
	Recover string
	// Fatal is called after a disk error from which Raft cannot recover. It should end the process.
	Fatal func(error)
	// Logger receives reports of disk outages.
	Logger *slog.Logger
	// LibraryLogger receives the messages of raft-wal and the snapshot store.
	LibraryLogger hclog.Logger
	// WrapLog lets tests inject disk faults below the parallel log write.
	WrapLog func(raft.LogStore) raft.LogStore
	// SegmentBytes lets tests use small log segments. The default is 64 MiB.
	SegmentBytes uint32
}

// Store is an open data directory. Its methods are safe for concurrent use unless noted otherwise.
type Store struct {
	Identity *IdentityStore

	// The stores to pass to raft.NewRaft.
	Log       raft.LogStore
	Stable    raft.StableStore
	Snapshots raft.SnapshotStore

	dir      string
	segments *segmentList // nil in a simulation
	parallel *parallelLog
	reserve  func() error // allocates disk space for the next write to the log
	bound    lowerBound
	queue    applyQueue
	health   diskHealth
	check    fileCheck          // unused in a simulation
	files    []io.Closer        // in the order of opening
	cancel   context.CancelFunc // stops the background work
	wg       sync.WaitGroup
}

// New returns a Store without an identity on top of the given stores. Simulations use it instead of
// [Open]. The caller must call Close.
func New(log raft.LogStore, stable raft.StableStore, snapshots raft.SnapshotStore, opts Options) *Store {
	s := &Store{Snapshots: snapshots, reserve: func() error { return nil }}
	s.start(log, stable, opts)
	return s
}

// start stacks the layers on log and stable, and starts the background work.
func (s *Store) start(log raft.LogStore, stable raft.StableStore, opts Options) {
	s.health.logger = cmp.Or(opts.Logger, slog.New(slog.DiscardHandler))
	s.health.fatal = opts.Fatal

	// From the disk upward; the package comment lists the layers.
	if opts.WrapLog != nil {
		log = opts.WrapLog(log)
	}
	s.parallel = newParallelLog(trackedLog{LogStore: log, health: &s.health})
	cache := &logCache{LogStore: s.parallel}
	s.Log = &logStore{
		boundaryLog: boundaryLog{LogStore: cache, snapshots: s.Snapshots},
		prepare:     s.prepareAppend,
		bound:       &s.bound,
		queue:       &s.queue,
		fatal:       opts.Fatal,
	}

	s.Stable = stableStore{StableStore: stable, log: s.parallel, health: &s.health, fatal: opts.Fatal}

	// The bound bypasses s.Stable, because a single failure to save it is not fatal.
	s.bound.write = func(index uint64) error {
		return s.health.track(opLowerBound, func() error {
			return stable.SetUint64([]byte(lowerBoundKey), index)
		})
	}

	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	s.wg.Go(func() { s.bound.run(ctx) })
	s.wg.Go(func() { s.health.run(ctx) })
	if s.segments != nil {
		s.wg.Go(func() { s.check.run(ctx, &s.health) })
	}
}

// prepareAppend returns an error unless the log has space for new entries, and the next start would find them.
func (s *Store) prepareAppend() error {
	if err := s.health.lastResult(opFileCheck); err != nil {
		return err
	}
	return s.health.track(opReserve, s.reserve)
}

// StartParallelWrites makes Log fsync commands in the background while r is the leader. This is safe
// only if the state machine calls BeforeApply and the transport calls LimitCommit.
func (s *Store) StartParallelWrites(r Raft) { s.parallel.setRaft(r) }

// LimitApplyQueue makes Log delay new entries while r is a follower whose state machine is far behind. The state
// machine must call BeforeApply.
func (s *Store) LimitApplyQueue(r Raft) { s.queue.raft.Store(&r) }

// StopParallelWrites waits for background fsyncs and discards entries whose fsync fails. That unblocks
// Raft's shutdown on a failed disk. Disconnect all peers first.
func (s *Store) StopParallelWrites() { s.parallel.stop() }

// BeforeApply waits until the committed entry at index is fsynced, and raises the log's lower bound to
// it. If it returns false, StopParallelWrites has discarded the entry, and the state machine must not
// apply it or take another snapshot.
func (s *Store) BeforeApply(index uint64) bool {
	s.queue.removeUpTo(index)
	if !s.parallel.waitFsynced(index) {
		return false
	}
	previous := s.bound.raise(index)
	if previous == 0 {
		// Save the first bound at once, so that the next start recognizes an empty log as damage.
		s.bound.trySave()
	}
	return true
}

// LimitCommit caps Raft's commit index at the last entry that this node has fsynced. The result may be
// sent to followers.
func (s *Store) LimitCommit(index uint64) uint64 { return s.parallel.limitCommit(index) }

// Health returns an error while writes to the disk fail or stall, or files are lost. It does not block.
func (s *Store) Health() error { return s.health.err() }

// Stall returns for how long the oldest write in progress has been running, or 0 if there is none. It does not block.
func (s *Store) Stall() time.Duration { return s.health.stall() }

// Latency is like Stall, but at least the duration of the last finished write.
func (s *Store) Latency() time.Duration { return s.health.latency() }

// NeedsCompaction reports whether the volume is nearly full, and deleting the entries up to index would free a segment.
func (s *Store) NeedsCompaction(index uint64) bool {
	if s.segments == nil {
		return false
	}
	end := s.segments.oldestEnd.Load()
	return end > 0 && end <= index && s.segments.files.nearlyFull()
}

// SnapshotMissing reports whether only the latest snapshot was deleted, so that a new one would repair the directory.
func (s *Store) SnapshotMissing() bool { return s.check.snapshotMissing() && s.check.check() == nil }

// HasState reports whether there is a term, a log entry or a snapshot. If so, the directory belongs to
// its cluster permanently.
func (s *Store) HasState() (bool, error) { return raft.HasExistingState(s.Log, s.Stable, s.Snapshots) }

// Configuration returns the latest configuration on disk, committed or not. Call it before Raft starts.
func (s *Store) Configuration() (raft.Configuration, error) {
	snapshot, err := latestSnapshot(s.Snapshots)
	if err != nil {
		return raft.Configuration{}, err
	}
	last, err := s.Log.LastIndex()
	if err != nil {
		return raft.Configuration{}, fmt.Errorf("read configuration from the log: %w", err)
	}

	for index := last; index > snapshot.Index; index-- {
		var entry raft.Log
		if err := s.Log.GetLog(index, &entry); err != nil {
			return raft.Configuration{}, fmt.Errorf("read configuration from the log: %w", err)
		}
		if entry.Type == raft.LogConfiguration {
			return raft.DecodeConfiguration(entry.Data), nil
		}
	}
	return snapshot.Configuration, nil
}

// Close saves the lower bound and unlocks the directory. Raft must have shut down.
func (s *Store) Close() error {
	if s.cancel != nil { // nil if Open failed early
		s.cancel()
		s.wg.Wait()
		s.parallel.stop()
	}
	err := s.bound.save()
	for _, f := range slices.Backward(s.files) {
		err = errors.Join(err, f.Close())
	}
	return err
}
