package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/semserver/semserver/tests/internal/node"
)

// soon limits actions that should be prompt. Python may delay a signal until a 5 s socket read times out.
const soon = 15 * time.Second

func retriesWhileDown(s *fixture) error {
	addr, err := node.FreeAddr()
	if err != nil {
		return err
	}
	return s.expectRetries(addr)
}

func retriesWhileHung(s *fixture) error {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	defer server.Close()
	return s.expectRetries(server.Addr().String())
}

// expectRetries expects a guard to report an outage, keep retrying and give up on time.
func (s *fixture) expectRetries(addr string) error {
	program, err := s.guard.edited(s.data, s.guard.shortWait)
	if err != nil {
		return err
	}
	began := time.Now()
	if err := s.start(program, addr); err != nil {
		return err
	}
	lines, err := s.refused()
	if err != nil {
		return err
	}
	if len(lines) != 2 || !strings.HasPrefix(lines[0], "server unavailable, retrying for 8 s: ") || !strings.HasPrefix(lines[1], "no permit: ") {
		return fmt.Errorf("got %q, want one line for the outage and one for the timeout", lines)
	}
	if took := time.Since(began); took < shortWait || took > shortWait+2*soon {
		return fmt.Errorf("it gave up after %v, want it to try for %v", took, shortWait)
	}
	return nil
}

// exitsOnWrongPassword tests a missing and a wrong password.
func exitsOnWrongPassword(s *fixture) error {
	file := filepath.Join(s.data, "password")
	if err := os.WriteFile(file, []byte(password), 0o600); err != nil {
		return fmt.Errorf("write the password: %w", err)
	}
	n, err := s.serve("--password-file", file)
	if err != nil {
		return err
	}
	for _, login := range [][]string{nil, s.guard.login} {
		program, err := s.guard.edited(s.data, login)
		if err != nil {
			return err
		}
		began := time.Now()
		if err := s.start(program, n.Addr); err != nil {
			return err
		}
		lines, err := s.refused()
		if err != nil {
			return err
		}
		if len(lines) != 1 || !strings.HasPrefix(lines[0], "no permit: ") {
			return fmt.Errorf("edited by %q: got %q, want one line with the reason", login, lines)
		}
		if took := time.Since(began); took > soon {
			return fmt.Errorf("edited by %q: it ended after %v, want it to end at once", login, took)
		}
	}
	return nil
}

// refused expects exit status 1 and returns the lines of output.
func (s *fixture) refused() ([]string, error) {
	status, err := s.status()
	if err != nil || status != 1 {
		return nil, fmt.Errorf("got status %d, %v and %q, want 1", status, err, s.output.String())
	}
	return strings.Split(strings.TrimSpace(s.output.String()), "\n"), nil
}

func stopsWhileDown(s *fixture) error {
	return s.stopAfterFault(func(server net.Listener, first net.Conn) error {
		_ = first.Close()
		return server.Close()
	})
}

func stopsWhileHung(s *fixture) error {
	return s.stopAfterFault(func(net.Listener, net.Conn) error { return nil })
}

// stopAfterFault waits for the guard to connect, injects a fault and sends SIGTERM.
func (s *fixture) stopAfterFault(change func(server net.Listener, first net.Conn) error) error {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	defer server.Close()
	defer context.AfterFunc(s.ctx, func() { _ = server.Close() })() // ends Accept
	if err := s.startEndless(server.Addr().String()); err != nil {
		return err
	}
	first, err := server.Accept()
	if err != nil {
		return fmt.Errorf("wait for the guard: %w", err)
	}
	defer first.Close()
	if err := change(server, first); err != nil {
		return fmt.Errorf("change the server: %w", err)
	}
	began := time.Now()
	if err := s.stop(); err != nil {
		return err
	}
	if took := time.Since(began); took > soon {
		return fmt.Errorf("it ended %v after SIGTERM, want it to end soon", took)
	}
	return nil
}
