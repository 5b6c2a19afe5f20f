package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/semserver/semserver/tests/internal/node"
	"github.com/semserver/semserver/tests/internal/resp"
)

// guarded is the semaphore that the guards use.
const guarded = "loader"

// fixture holds the servers and the process of one guard test.
type fixture struct {
	ctx          context.Context
	guard        guard
	binary, data string

	program *exec.Cmd
	output  strings.Builder // valid after the program exits
	nodes   []*node.Node
}

// serve starts one server.
func (s *fixture) serve(flags ...string) (*node.Node, error) {
	addr, err := node.FreeAddr()
	if err != nil {
		return nil, err
	}
	n, err := node.Start(s.binary, addr, filepath.Join(s.data, "node"), flags...)
	if err == nil {
		s.nodes = append(s.nodes, n)
	}
	return n, err
}

// start runs a program with the client of the guard.
func (s *fixture) start(program string, addrs ...string) error {
	s.output.Reset()
	c := exec.CommandContext(s.ctx, filepath.Join(folder, s.guard.client, "guard"), append([]string{program}, addrs...)...)
	c.Stdout, c.Stderr = &s.output, &s.output
	c.WaitDelay = time.Second
	if err := c.Start(); err != nil {
		return fmt.Errorf("run the guard: %w", err)
	}
	s.program = c
	return nil
}

// startEndless runs the guard with endless work.
func (s *fixture) startEndless(addrs ...string) error {
	program, err := s.guard.edited(s.data, s.guard.edits)
	if err != nil {
		return err
	}
	return s.start(program, addrs...)
}

// status waits for the program and returns its exit status, or -1 if a signal killed it.
func (s *fixture) status() (int, error) {
	err := s.program.Wait()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		return 0, fmt.Errorf("wait for the guard: %w", err)
	}
	return s.program.ProcessState.ExitCode(), s.ctx.Err()
}

// until polls a field of SEM.INFO until wanted returns true.
func (s *fixture) until(n *node.Node, name string, wanted func(int64) bool) error {
	for {
		got, err := infoField(n, name)
		if err == nil && wanted(got) {
			return nil
		}
		select {
		case <-s.ctx.Done():
			return fmt.Errorf("timed out waiting for %s to change: got %d, %v", name, got, err)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// infoField returns a field of SEM.INFO.
func infoField(n *node.Node, name string) (int64, error) {
	reply, err := call(n, "SEM.INFO", guarded)
	if err != nil {
		return 0, err
	}
	fields, _ := reply.([]any)
	for i := 0; i+1 < len(fields); i += 2 {
		if value, ok := fields[i+1].(int64); ok && fields[i] == name {
			return value, nil
		}
	}
	return 0, fmt.Errorf("SEM.INFO: got %v, want %s in it", reply, name)
}

// call sends one command on a new connection.
func call(n *node.Node, args ...any) (any, error) {
	c, err := resp.Dial(n.Addr)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.Do(args...)
}

// close kills all remaining processes.
func (s *fixture) close() error {
	if s.program != nil && s.program.ProcessState == nil {
		_ = s.program.Process.Signal(syscall.SIGKILL) // it may have ended
		_ = s.program.Wait()
	}
	for _, n := range s.nodes {
		n.Kill()
	}
	return nil
}
