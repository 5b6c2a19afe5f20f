package testserver

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync"
	"testing"
)

// Run lets a program that is not a test use this package and the helpers in internal/testing/testutil. It calls f like a test
// function, and then the cleanup functions. It returns f's error and the failures that were reported to t, followed by
// the log if there are any.
//
// Temporary directories are created in dir, or in the system's default directory if dir is empty.
func Run(dir string, f func(t testing.TB) error) error {
	s := &standalone{dir: dir}
	callAndWait(func() {
		if err := f(s); err != nil {
			s.fail(err)
		}
	})
	for cleanup := s.nextCleanup(); cleanup != nil; cleanup = s.nextCleanup() {
		callAndWait(cleanup)
	}

	if !s.Failed() {
		return nil
	}
	return errors.Join(append(s.failures, s.log...)...)
}

// callAndWait calls f in its own goroutine, which Fatal may end.
func callAndWait(f func()) {
	var wg sync.WaitGroup
	wg.Go(f)
	wg.Wait()
}

// standalone implements the methods of testing.TB that helpers use.
type standalone struct {
	// TB is nil, so any other method panics. The interface has an unexported method, which only embedding provides.
	testing.TB

	dir string

	mu       sync.Mutex
	cleanups []func()
	failures []error
	log      []error // errors only so that they can be joined to the failures
}

func (s *standalone) Helper()      {}
func (s *standalone) Name() string { return "standalone" }

func (s *standalone) Errorf(format string, args ...any) { s.fail(fmt.Errorf(format, args...)) }

func (s *standalone) Fatal(args ...any) { s.Fatalf("%s", fmt.Sprint(args...)) }

func (s *standalone) Fatalf(format string, args ...any) {
	s.Errorf(format, args...)
	runtime.Goexit()
}

func (s *standalone) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failures = append(s.failures, err)
}

func (s *standalone) Failed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.failures) > 0
}

func (s *standalone) Logf(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.log = append(s.log, fmt.Errorf(format, args...))
}

func (s *standalone) TempDir() string {
	dir, err := os.MkdirTemp(s.dir, "semserver-")
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func (s *standalone) Cleanup(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cleanups = append(s.cleanups, f)
}

// nextCleanup removes and returns the function that was registered last, or nil.
func (s *standalone) nextCleanup() func() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.cleanups) == 0 {
		return nil
	}
	last := len(s.cleanups) - 1
	cleanup := s.cleanups[last]
	s.cleanups = s.cleanups[:last]
	return cleanup
}
