package storage

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestFailedWriteIsFatalOnlyAfterTruncation(t *testing.T) {
	var fatal error
	s, disk := newLeader(t, Options{Fatal: func(err error) { fatal = err }})
	s.StartParallelWrites(fakeRaft(raft.Follower))
	write(t, s, 2, 1, 3)
	disk.failing.Store(true)
	if err := s.Log.StoreLogs(entries(2, 4, 4)); err == nil || fatal != nil {
		t.Fatalf("append: got error %v and fatal error %v, want only the first", err, fatal)
	}
	must(t, s.Log.DeleteRange(3, 3))
	if s.Log.StoreLogs(entries(3, 3, 3)); fatal == nil {
		t.Error("append after truncation: got no fatal error")
	}
}
