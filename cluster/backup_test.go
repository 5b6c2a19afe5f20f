package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/internal/backupfile"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semaphore"
)

// savedHolders are enough for a backup of several chunks.
const savedHolders = 3000

// sampleChunks returns the chunks of another cluster's backup, which has savedHolders holders.
func sampleChunks(t *testing.T) (chunks []string) {
	t.Helper()
	n := openNode(t, testConfig(t.TempDir()))
	defer closeNode(t, n)
	var requests []semaphore.Request
	for i := range savedHolders {
		requests = append(requests, semaphore.Acquire{
			Key: "saved", Holder: fmt.Sprint(i), Permits: 1, Lease: time.Hour, Create: true, Capacity: savedHolders,
		})
	}
	for batch := range slices.Chunk(requests, semaphore.MaxBatch) {
		n.Do(batch)
	}

	backup, err := n.Backup(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var file bytes.Buffer
	if _, err := backup.WriteTo(&file); err != nil {
		t.Fatal(err)
	}
	for chunk, err := range backupfile.Chunks(&file) {
		if err != nil {
			t.Fatal(err)
		}
		chunks = append(chunks, string(chunk.Data))
	}
	return chunks
}

// restore sends chunks to a node, and retries as a client does. It reports whether the restore is complete.
func (f *testCluster) restore(name string, chunks ...string) (done bool) {
	f.t.Helper()
	for _, chunk := range chunks {
		testutil.Await(f.t, func() (err error) {
			done, err = f.nodes[name].Restore("id", chunk, true)
			return err
		})
	}
	return done
}

// wantSameState checks that all running nodes have that many holders, and the same checksum.
func (f *testCluster) wantSameState(holders int64) {
	f.t.Helper()
	leader := f.letter(f.leading().id)
	index := f.nodes[leader].raft.LastIndex()
	f.tick(leader, checksumMark)
	f.eventually(func() string {
		want := f.nodes[leader].checksummer.latest()
		for name, n := range f.nodes {
			got := n.checksummer.latest()
			stats := n.stateMachine.view.Load().stats
			if got != want || got.Index <= index || stats.Holders != holders {
				return fmt.Sprintf("%s has %d holders and the checksum %+v, want %d and %+v", name, stats.Holders, got, holders, want)
			}
		}
		return ""
	})
}

func TestBackupOnAFollowerHasEveryAcknowledgedChange(t *testing.T) {
	t.Parallel()
	f := formed(t, "a", "b", "c")
	follower := f.other() // it learns of a commit only with the next entry, or after commitTimeout
	for i := range int64(10) {
		f.acquire(fmt.Sprint(i))
		var backup *fsm.Backup
		testutil.Await(t, func() (err error) {
			backup, err = follower.Backup(t.Context())
			return err
		})
		if got := backup.Summary().Holders; got != i+1 {
			t.Fatalf("got %d holders, want %d", got, i+1)
		}
	}
}

func TestBackupNeedsAQuorum(t *testing.T) {
	t.Parallel()
	f := formed(t, "a", "b")
	f.stop("a", "b")
	f.edit("a", func(c *Config) { c.Hold = 100 * time.Millisecond })
	f.start("a")
	n := f.nodes["a"]

	_, err := n.Backup(t.Context())

	wantCode(t, "backup", err, semaphore.CodeDown)
}

func TestRestoreSurvivesRestartsAndSnapshots(t *testing.T) {
	t.Parallel()
	chunks := sampleChunks(t)
	f := formed(t, "a", "b", "c")
	f.postponeChecksums()
	f.acquire("old")

	// c gets the first half in a snapshot. a and b restart with it.
	f.restore("a", chunks[:2]...)
	f.copyState("a", "c", "b")
	f.start("b")
	f.postponeChecksums()
	f.wantSameState(1)

	// b misses the end.
	f.stop("b")
	if !f.restore("c", chunks[1:]...) {
		t.Fatal("the last chunk has not completed the restore")
	}
	f.start("b")
	f.postponeChecksums()
	f.wantSameState(savedHolders)

	// a starts from a snapshot, and the others from their logs.
	testutil.Await(t, func() error { return f.nodes["a"].Snapshot(t.Context()) })
	f.stop("a", "b", "c")
	f.start("a", "b", "c")
	f.postponeChecksums()
	f.acquire("new")
	f.wantSameState(savedHolders + 1)
}

func TestRestoreEndsWaitsOnEveryNode(t *testing.T) {
	t.Parallel()
	chunks := sampleChunks(t)
	f := formed(t, "a", "b", "c")
	ended := make(chan semaphore.Reply, len(f.nodes))
	for name, n := range f.nodes {
		paused := &semaphore.Template{Capacity: semaphore.SomeInt(0)}
		wait := semaphore.Acquire{Key: name, Holder: "h", Permits: 1, Wait: time.Hour, Template: paused}
		testutil.Await(t, func() error {
			reply := n.Do([]semaphore.Request{wait})[0]
			if reply.Err == nil {
				reply.Value.(*semaphore.Waiting).OnFinish(func(r semaphore.Reply) { ended <- r })
			}
			return reply.Err
		})
	}

	f.restore("a", chunks...)

	for range f.nodes {
		select {
		case reply := <-ended:
			if !errors.Is(reply.Err, semaphore.ErrDown) {
				t.Errorf("got %+v, want CLUSTERDOWN", reply)
			}
		case <-time.After(testTimeout):
			t.Fatal("a wait has not ended")
		}
	}
}

// If the deadline seemed to have passed, the leader would fill the log with ticks.
func TestDistantDeadlineDoesNotOverflow(t *testing.T) {
	if got := (clockReading{}).until(1<<62, 0); got < semaphore.MaxDuration {
		t.Errorf("got %v", got)
	}
}
