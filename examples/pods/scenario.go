package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"sync"
)

// scenario starts all pods at once and waits for them.
type scenario struct {
	guard []string // command prefix for each pod, if any
	crash bool     // kill and restart every third pod during its first load

	database *database
	gate     *os.File // stdin of all pods; EOF is the start signal

	mu      sync.Mutex
	running map[string]*exec.Cmd
	killed  map[string]bool
}

// outcome is the result of a scenario.
type outcome struct {
	loaded, failed int
	killed         int
	peak           int // concurrent loads
}

func (a *scenario) run(ctx context.Context, pods int) (outcome, error) {
	a.running = map[string]*exec.Cmd{}
	a.killed = map[string]bool{}

	var err error
	a.database, err = openDatabase(a.onLoad)
	if err != nil {
		return outcome{}, fmt.Errorf("open the database: %w", err)
	}
	defer a.database.close()
	gate, start, err := os.Pipe()
	if err != nil {
		return outcome{}, err
	}
	defer gate.Close()
	a.gate = gate

	results := make(chan error, pods)
	var started sync.WaitGroup
	for i := range pods {
		started.Add(1)
		go func() { results <- a.pod(ctx, strconv.Itoa(i), started.Done) }()
	}
	started.Wait()
	start.Close()

	var o outcome
	for range pods {
		err := <-results
		var exit *exec.ExitError
		switch {
		case err == nil:
			o.loaded++
		case errors.As(err, &exit):
			o.failed++
		default:
			return o, err
		}
	}
	o.peak = a.database.peakLoads()
	o.killed = len(a.killed)
	return o, nil
}

// pod runs one pod to completion, and restarts it if it was killed.
func (a *scenario) pod(ctx context.Context, name string, started func()) error {
	for {
		c, err := a.start(ctx, name)
		started()
		if err != nil {
			return err
		}
		started = func() {}
		err = c.Wait()
		if !a.wasKilled(name, c) {
			return err
		}
	}
}

func (a *scenario) start(ctx context.Context, name string) (*exec.Cmd, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	args := append(a.guard[:len(a.guard):len(a.guard)], self, "-database", a.database.addr, "-pod", name)
	c := exec.CommandContext(ctx, args[0], args[1:]...)
	c.Stdin = a.gate
	if err := c.Start(); err != nil {
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.running[name] = c
	return c, nil
}

// onLoad simulates a crash of every third pod, including its semctl, during its first load.
func (a *scenario) onLoad(name string) {
	number, err := strconv.Atoi(name)
	if err != nil || !a.crash || number%3 != 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.killed[name] {
		a.killed[name] = true
		_ = a.running[name].Process.Kill()
	}
}

// wasKilled reports whether c is the killed process rather than its replacement.
func (a *scenario) wasKilled(name string, c *exec.Cmd) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.killed[name] && !c.ProcessState.Exited()
}
