package cluster

import (
	"context"
	"hash/crc32"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/cluster/internal/membership"
	"github.com/semserver/semserver/fsm"
)

const (
	// checksumMark, in raft.Log.Extensions, makes every node compute a checksum of its state after that entry.
	checksumMark = "checksum"
	// minChecksumInterval is the time between marked entries for all but very large states.
	minChecksumInterval = 10 * time.Second
	// checksumDutyCycle limits checksums to 1/n of one CPU.
	checksumDutyCycle = 500
)

// checksummer computes checksums of the state in the background, from copy-on-write snapshots.
// divergence.go compares them.
type checksummer struct {
	jobs chan checksumJob // capacity 1
	last atomic.Pointer[membership.Checksum]
	cost atomic.Int64 // how long the last checksum took, as a time.Duration
}

type checksumJob struct {
	index    uint64 // log index of the last entry in the snapshot
	snapshot *fsm.Snapshot
}

func newChecksummer() *checksummer {
	c := &checksummer{jobs: make(chan checksumJob, 1)}
	c.last.Store(&membership.Checksum{})
	return c
}

// schedule requests the checksum of the state after a log index, in place of any that has not started. Only
// the goroutine that applies entries may call it.
func (c *checksummer) schedule(index uint64, state *fsm.State) {
	select {
	case old := <-c.jobs:
		old.snapshot.Release()
	default:
	}
	c.jobs <- checksumJob{index, state.Snapshot()}
}

// run computes checksums until ctx is canceled.
func (c *checksummer) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case job := <-c.jobs:
			c.compute(job)
		}
	}
}

func (c *checksummer) compute(job checksumJob) {
	start := time.Now()

	// Do not use CRC-32C here. A snapshot contains its own CRC-32C, and the CRC of data followed by its own CRC does
	// not depend on the data.
	hash := crc32.NewIEEE()
	size, _ := job.snapshot.WriteTo(hash) // a hash never fails
	job.snapshot.Release()

	sum := uint64(size)<<32 | uint64(hash.Sum32())
	c.last.Store(&membership.Checksum{Index: job.index, Sum: sum})
	c.cost.Store(int64(time.Since(start)))
}

// latest returns the most recent checksum, or the zero value.
func (c *checksummer) latest() membership.Checksum { return *c.last.Load() }

// interval returns how long the leader waits before it marks another entry.
func (c *checksummer) interval() time.Duration {
	return max(minChecksumInterval, checksumDutyCycle*time.Duration(c.cost.Load()))
}
