package storage

import (
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestDiskOutageIsReported(t *testing.T) {
	const outage = 25 * time.Second
	for _, role := range []raft.RaftState{raft.Leader, raft.Follower} {
		for _, fault := range []string{"failed", "stalled"} {
			t.Run(role.String()+"/"+fault, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var log testutil.LogBuffer
					s, disk := newLeader(t, Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
					s.StartParallelWrites(fakeRaft(role))
					wantLines := func(message string, want int) {
						t.Helper()
						if got := strings.Count(log.String(), message); got != want {
							t.Errorf("%q logged %d times, want %d:\n%s", message, got, want, log.String())
						}
					}
					disk.failing.Store(true)
					if fault == "stalled" {
						disk.latency = outage + time.Second
					}
					go func() {
						for s.Log.StoreLogs(entries(2, 1, 1)) != nil {
							time.Sleep(time.Second)
						}
					}()
					time.Sleep(3 * time.Second)
					wantLines("disk write "+fault, 1)
					if err := s.Health(); err == nil || !strings.Contains(err.Error(), fault) {
						t.Errorf("Health = %v, want a %s write", err, fault)
					}
					time.Sleep(outage - 3*time.Second)
					disk.failing.Store(false)
					time.Sleep(time.Minute)
					wantLines("disk write "+fault, 3)
					wantLines("disk recovered", 1)
					must(t, s.Health())
				})
			})
		}
	}
}

func TestOnlyALastingFailureIsFatal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fatal error
		h := diskHealth{logger: slog.New(slog.DiscardHandler), fatal: func(err error) { fatal = err }}
		for i, step := range []struct {
			op      diskOp
			result  error
			seconds int
			want    error
		}{
			{opReserve, syscall.ENOSPC, 100, nil},
			{opLowerBound, syscall.ENOSPC, 100, nil},
			{opAppend, syscall.ENOSPC, 100, nil},
			{opAppend, syscall.EDQUOT, 100, nil},
			{opAppend, nil, 1, nil},
			{opAppend, syscall.EIO, 29, nil},
			{opAppend, nil, 1, nil},
			{opAppend, syscall.EIO, 29, nil},
			{opAppend, syscall.EIO, 2, syscall.EIO},
		} {
			for range step.seconds {
				_ = h.track(step.op, func() error { return step.result })
				time.Sleep(time.Second)
			}
			if !errors.Is(fatal, step.want) {
				t.Fatalf("step %d: got the fatal error %v, want %v", i, fatal, step.want)
			}
		}
	})
}

type failingStable struct {
	raft.StableStore
	failing atomic.Bool
}

func (s *failingStable) SetUint64(key []byte, _ uint64) error { return s.Set(key, nil) }

func (s *failingStable) Set(_, _ []byte) error {
	if s.failing.Load() {
		return syscall.EIO
	}
	return nil
}

func TestFailedLowerBoundIsReportedAndRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stable failingStable
		s := New(raft.NewInmemStore(), &stable, nil, Options{})
		stable.failing.Store(true)
		if !s.BeforeApply(1) || !errors.Is(s.Health(), syscall.EIO) {
			t.Errorf("Health = %v, want EIO and an applied entry", s.Health())
		}
		stable.failing.Store(false)
		time.Sleep(2 * time.Second)
		must(t, s.Health(), s.Close())
	})
}
