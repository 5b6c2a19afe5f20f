package membership

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/semaphore"
)

// fakeFuture completes when its channel delivers.
type fakeFuture chan error

func (f fakeFuture) Error() error  { return <-f }
func (f fakeFuture) Index() uint64 { return 0 }

func commitFake(n *node, f fakeFuture) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return n.changer.locked(ctx, func() error {
		return n.changer.commit(ctx, func(time.Duration) raft.IndexFuture { return f })
	})
}

func TestPendingChangeBlocksTheNext(t *testing.T) {
	simulate(t, func(s *sim) {
		n, f := s.newCluster(1)[0], make(fakeFuture)
		equal(s, "first change", codeOf(commitFake(n, f)), errUncertain)
		equal(s, "second change", codeOf(commitFake(n, f)), errBusy)
		s.wantCode(errOf(n.Remove(s.Context(), "x")), semaphore.CodeDown) // the pending change may be x's removal
		close(f)
		s.must(commitFake(n, f))
	})
}

func TestCommitTranslatesRaftErrors(t *testing.T) {
	simulate(t, func(s *sim) {
		n, f := s.newCluster(1)[0], make(fakeFuture, 1)
		rejection := errors.New("need at least one voter")
		for err, want := range map[error]error{
			raft.ErrNotLeader:                    errNoLeader,
			raft.ErrLeadershipTransferInProgress: errNoLeader,
			raft.ErrEnqueueTimeout:               errBusy,
			raft.ErrLeadershipLost:               errUncertain,
			raft.ErrRaftShutdown:                 errUncertain,
			rejection:                            rejection,
		} {
			f <- err
			equal(s, err.Error(), commitFake(n, f), want)
		}
	})
}

func TestQueuedChangeEndsWithItsCaller(t *testing.T) {
	simulate(t, func(s *sim) {
		n, j := s.newCluster(2), s.newNode()
		s.start(j)
		n[0].changer.lock <- struct{}{}
		s.wantCode(errOf(n[1].Add(s.Context(), j.listen)), semaphore.CodeDown)
		ctx, disconnect := context.WithCancel(s.Context())
		time.AfterFunc(time.Second, disconnect)
		s.wantCode(errOf(n[1].Add(ctx, j.listen)), semaphore.CodeUncertain)
		<-n[0].changer.lock
		settle()
		equal(s, "reservation", j.cluster(), "")
	})
}

func TestDrainingNodeDoesNotCountTowardQuorum(t *testing.T) {
	simulate(t, func(s *sim) {
		n, j := s.newCluster(3), s.newNode()
		s.start(j)
		s.must(j.HandOver(s.Context(), ""))
		s.must(errOf(n[0].Add(s.Context(), j.listen)))
		settle()
		equal(s, "draining node is a voter", n[0].describe(j).Voter, false)
		s.must(n[2].HandOver(s.Context(), ""))
		s.wantError(errOf(n[0].Remove(s.Context(), n[1].id())), "only 1 of 2 voters would be available")
	})
}
