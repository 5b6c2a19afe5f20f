package storage

import (
	"errors"
	"slices"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
)

func TestStableStoreWriteErrorIsFatal(t *testing.T) {
	var stable failingStable
	var fatal []error
	s := New(raft.NewInmemStore(), &stable, nil, Options{Fatal: func(err error) { fatal = append(fatal, err) }})
	defer s.Close()
	must(t, s.Stable.SetUint64([]byte(termKey), 1))
	stable.failing.Store(true)
	s.BeforeApply(1) // the lower bound is not essential
	want := []error{s.Stable.SetUint64([]byte(termKey), 2), s.Stable.Set([]byte("LastVoteCand"), nil)}
	if !slices.Equal(fatal, want) || !errors.Is(want[0], syscall.EIO) {
		t.Errorf("Fatal received %v, want %v", fatal, want)
	}
}
