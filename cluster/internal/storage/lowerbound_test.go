package storage

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLowerBoundRevealsLostEnd(t *testing.T) {
	for name, save := range map[string]func(*testing.T, *Store){
		"interval": func(*testing.T, *Store) { time.Sleep(lowerBoundInterval); synctest.Wait() },
		"snapshot": func(t *testing.T, s *Store) { takeSnapshot(t, s, 2, 2) },
		"close":    func(t *testing.T, s *Store) { must(t, s.Close()) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newStore(t)
				eraseFrom := func(offset int) Options {
					dir := crashCopy(t, s)
					overwrite(t, segmentPath(t, dir, 0), offset, make([]byte, 10*pageSize))
					return Options{Dir: dir}
				}
				write(t, s, 2, 1, 20)
				s.BeforeApply(1)
				s.BeforeApply(18)
				wantRefusal(t, eraseFrom(0), "had applied entry 1;")
				save(t, s)
				wantRefusal(t, eraseFrom(2*pageSize), "had applied entry 18;")
			})
		})
	}
}

func TestLowerBoundExcludesUnsyncedEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, disk := newLeader(t, Options{})
		write(t, s, 2, 1, 2)
		s.BeforeApply(2)
		disk.failing.Store(true)
		write(t, s, 2, 3, 4)
		applied := make(chan bool)
		go func() { applied <- s.BeforeApply(4) }()
		time.Sleep(2 * lowerBoundInterval)
		s.StopParallelWrites()
		if <-applied {
			t.Error("BeforeApply accepted a discarded entry")
		}
		must(t, s.Close())
		if got, err := s.Stable.GetUint64([]byte(lowerBoundKey)); got != 2 {
			t.Errorf("lower bound is %d (%v), want 2", got, err)
		}
	})
}
