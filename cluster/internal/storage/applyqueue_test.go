package storage

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// followerAt is a follower that has queued the entries up to an index for its state machine.
type followerAt uint64

func (followerAt) State() raft.RaftState             { return raft.Follower }
func (f followerAt) AppliedIndex() uint64            { return uint64(f) }
func (followerAt) Barrier(time.Duration) raft.Future { return nil }

func TestFollowerWaitsForItsStateMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(raft.NewInmemStore(), raft.NewInmemStore(), raft.NewInmemSnapshotStore(), Options{})
		defer s.Close()
		data := make([]byte, maxApplyQueueBytes)
		store := func(index uint64) {
			if err := s.Log.StoreLog(&raft.Log{Index: index, Term: 1, Data: data}); err != nil {
				t.Error(err)
			}
		}

		// Uncommitted entries do not count, because only a later request can commit them.
		s.LimitApplyQueue(followerAt(0))
		for index := range uint64(3) {
			store(index + 1)
		}

		s.LimitApplyQueue(followerAt(2))
		stored := make(chan struct{})
		go func() {
			store(4)
			close(stored)
		}()
		select {
		case <-stored:
			t.Error("the entry was stored while the queue was full")
		case <-time.After(time.Second):
		}
		s.BeforeApply(1)
		<-stored

		// An installed snapshot replaces entries that never reach the state machine.
		s.LimitApplyQueue(followerAt(10))
		must(t, s.Log.DeleteRange(1, 4))
		store(11)
	})
}
