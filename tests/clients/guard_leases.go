package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/semserver/semserver/tests/internal/node"
)

// runsAndReleases runs the unmodified example.
func runsAndReleases(s *fixture) error {
	n, err := s.serve()
	if err != nil {
		return err
	}
	if err := s.start(filepath.Join("examples", s.guard.program), n.Addr); err != nil {
		return err
	}
	status, err := s.status()
	if want := "row 0\nrow 1\nrow 2\n"; err != nil || status != 0 || s.output.String() != want {
		return fmt.Errorf("got status %d, %v and %q, want 0 and %q", status, err, s.output.String(), want)
	}
	return s.checkClean(n, 1)
}

// leavesQueue stops a guard that waits.
func leavesQueue(s *fixture) error {
	n, err := s.serve()
	if err != nil {
		return err
	}
	if err := s.waiting(n, n.Addr); err != nil {
		return err
	}
	if err := s.stop(); err != nil {
		return err
	}
	if _, err := call(n, "SEM.RELEASE", guarded, "other"); err != nil {
		return err
	}
	return s.checkClean(n, 1)
}

// waiting takes the only permit, starts a guard and waits until it is queued.
func (s *fixture) waiting(n *node.Node, addrs ...string) error {
	if _, err := call(n, "SEM.ACQUIRE", guarded, "HOLDER", "other", "CAPACITY", 1, "PERSIST"); err != nil {
		return err
	}
	if err := s.startEndless(addrs...); err != nil {
		return err
	}
	return s.until(n, "waiters", func(waiters int64) bool { return waiters == 1 })
}

// exitsWhenRevoked deletes the semaphore while the guard is working.
func exitsWhenRevoked(s *fixture) error {
	n, err := s.working()
	if err != nil {
		return err
	}
	if _, err := call(n, "SEM.DELETE", guarded, "FORCE"); err != nil {
		return err
	}
	taken := time.Now()
	status, err := s.status()
	if err != nil || status == 0 || !strings.Contains(s.output.String(), "permit lost") {
		return fmt.Errorf("got status %d, %v and %q, want a failure and its reason", status, err, s.output.String())
	}
	if took := time.Since(taken); took > guardLease*2/3 {
		return fmt.Errorf("ran for %v, want an exit at the next renewal", took)
	}
	return nil
}

// exitsBeforeExpiry kills the only server of a working guard.
func exitsBeforeExpiry(s *fixture) error {
	n, err := s.working()
	if err != nil {
		return err
	}
	n.Kill()
	killed := time.Now() // the lease was renewed before
	status, err := s.status()
	if err != nil || status == 0 {
		return fmt.Errorf("got status %d, %v and %q, want a failure", status, err, s.output.String())
	}
	if took := time.Since(killed); took > guardLease || took < guardLease/3 {
		return fmt.Errorf("it ended after %v, want it to try for a while, and to end within its lease of %v", took, guardLease)
	}
	return nil
}

// working starts a server and a guard, and waits for the first renewal.
func (s *fixture) working() (*node.Node, error) {
	n, err := s.serve()
	if err != nil {
		return nil, err
	}
	if err := s.startEndless(n.Addr); err != nil {
		return nil, err
	}
	return n, s.until(n, "renewals", func(renewals int64) bool { return renewals > 0 })
}

// survivesLeaderCrash kills the leader of three nodes while a guard waits, and the next one while it works.
func survivesLeaderCrash(s *fixture) error {
	trio, err := node.StartTrio(s.binary, s.data)
	if err != nil {
		return err
	}
	defer trio.Kill()
	if err := s.waiting(trio.Nodes[0], trio.Addrs()...); err != nil {
		return err
	}
	n, err := killLeader(trio)
	if err != nil {
		return err
	}
	if _, err := call(n, "SEM.RELEASE", guarded, "other"); err != nil {
		return err
	}
	if err := s.until(n, "renewals", func(renewals int64) bool { return renewals > 0 }); err != nil {
		return err
	}
	if err := trio.Complete(); err != nil {
		return err
	}
	if n, err = killLeader(trio); err != nil {
		return err
	}
	before, err := infoField(n, "renewals")
	if err != nil {
		return err
	}
	if err := s.until(n, "renewals", func(renewals int64) bool { return renewals > before+1 }); err != nil {
		return err
	}
	if err := s.stop(); err != nil {
		return err
	}
	return s.checkClean(n, 2)
}

// stop sends SIGTERM and checks the exit status.
func (s *fixture) stop() error {
	if err := s.program.Process.Signal(syscall.SIGTERM); err != nil {
		return fmt.Errorf("stop the guard: %w", err)
	}
	status, err := s.status()
	if want := 128 + int(syscall.SIGTERM); err != nil || status != want {
		return fmt.Errorf("got status %d, %v and %q, want %d", status, err, s.output.String(), want)
	}
	return nil
}

// checkClean checks the number of releases and that nothing has leaked.
func (s *fixture) checkClean(n *node.Node, releases int64) error {
	var errs []error
	for name, want := range map[string]int64{"in_use": 0, "waiters": 0, "expirations": 0, "releases": releases} {
		if got, err := infoField(n, name); err != nil || got != want {
			errs = append(errs, fmt.Errorf("%s: got %d, %v, want %d", name, got, err, want))
		}
	}
	return errors.Join(errs...)
}

// killLeader kills the leader and returns a surviving node.
func killLeader(trio *node.Trio) (*node.Node, error) {
	for i, n := range trio.Nodes {
		info, err := call(n, "INFO", "raft")
		if err != nil {
			return nil, err
		}
		if strings.Contains(fmt.Sprint(info), "raft_role:leader") {
			n.Kill()
			return trio.Nodes[(i+1)%len(trio.Nodes)], nil
		}
	}
	return nil, errors.New("no leader")
}
