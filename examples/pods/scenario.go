package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"sync"
	"time"
)

// maxStarts limits how often a pod is started, so that a broken server ends the demo.
const maxStarts = 10

// scenario is one way to start all pods at once.
type scenario struct {
	title  string
	detail string
	guard  []string // the "semctl run ... --" before each pod's command, or nil
	kill   bool     // kill every third pod during its first load
}

type podState int

const (
	waiting podState = iota
	loading
	killed // and restarted, so it waits again
	ready
	failed
)

// status is the state of a scenario at one time.
type status struct {
	pods      []podState
	restarted int   // the number of pods that were started more than once
	peak      int   // the most loads that the database has had at once
	crashed   bool  // the database has been overloaded
	failure   error // of the first pod that failed
	elapsed   time.Duration
}

// count returns the number of pods in a state.
func (st status) count(state podState) int {
	n := 0
	for _, pod := range st.pods {
		if pod == state {
			n++
		}
	}
	return n
}

// check returns an error unless the scenario has shown what it is meant to show.
func (s scenario) check(result status) error {
	switch {
	case s.guard == nil && !result.crashed:
		return errors.New("the pods started too slowly to overload the database")
	case s.guard == nil:
		return nil
	case result.crashed:
		return errors.New("the limit was exceeded")
	case s.kill && result.restarted < len(result.pods)/3:
		return errors.New("too few pods were killed")
	default:
		return result.failure
	}
}

// herd is the pods of a running scenario, and their database.
type herd struct {
	scenario
	database *database
	gate     *os.File // stdin of all pods; EOF is the start signal

	mu      sync.Mutex
	pods    []pod
	failure error // of the first pod that failed
}

type pod struct {
	state     podState
	process   *os.Process // the latest; with a guard, it is semctl
	starts    int
	wasKilled bool
}

// run starts the pods, and waits until all have exited. It calls progress ten times per second.
func (s scenario) run(ctx context.Context, pods int, progress func(status)) (status, error) {
	h := &herd{scenario: s, pods: make([]pod, pods)}

	var err error
	h.database, err = openDatabase(h.onLoad)
	if err != nil {
		return status{}, fmt.Errorf("open the database: %w", err)
	}
	defer h.database.close()

	gate, startSignal, err := os.Pipe()
	if err != nil {
		return status{}, err
	}
	defer gate.Close()
	h.gate = gate

	start := time.Now()
	exited := make(chan struct{})
	var started sync.WaitGroup
	started.Add(pods)
	for number := range pods {
		go func() {
			err := h.supervise(ctx, number, started.Done)
			h.finish(number, err)
			exited <- struct{}{}
		}()
	}
	started.Wait()
	startSignal.Close() // all pods see EOF at once

	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()
	for running := pods; running > 0; {
		select {
		case <-exited:
			running--
		case <-ticker.C:
			if ctx.Err() == nil {
				progress(h.status(start))
			}
		}
	}
	return h.status(start), ctx.Err()
}

// supervise runs one pod. Like Kubernetes, it restarts a pod that fails, unless the database has crashed. It calls
// onFirstStart once, even if that start fails.
func (h *herd) supervise(ctx context.Context, number int, onFirstStart func()) error {
	for starts := 1; ; starts++ {
		var stderr bytes.Buffer
		cmd, err := h.start(ctx, number, &stderr)
		if starts == 1 {
			onFirstStart()
		}
		if err != nil {
			return err
		}

		err = cmd.Wait()
		if err == nil {
			return nil
		}

		// Not only the killed pods get here. Our lease is so short that a busy machine, or Ctrl-Z, can end it.
		if h.database.hasCrashed() || starts == maxStarts {
			return fmt.Errorf("pod %d: %w: %s", number, err, bytes.TrimSpace(stderr.Bytes()))
		}
	}
}

func (h *herd) start(ctx context.Context, number int, stderr *bytes.Buffer) (*exec.Cmd, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	args := slices.Concat(h.guard, []string{self, "-load", h.database.url(number)})
	if end := slices.Index(h.guard, "--"); end >= 0 {
		args = slices.Insert(args, end, "--label", fmt.Sprint("pod-", number)) // its name in the console
	}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stdin = h.gate
	cmd.Stderr = stderr

	// The lock keeps onLoad from seeing the previous process.
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := cmd.Start(); err != nil {
		return nil, err
	}

	p := &h.pods[number]
	p.process = cmd.Process
	p.starts++
	if p.state == loading {
		p.state = waiting
	}
	return cmd, nil
}

// onLoad is called by the database. If the scenario kills pods, onLoad kills the pod's semctl, which takes the pod with it.
func (h *herd) onLoad(number int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := &h.pods[number]
	p.state = loading

	if h.kill && number%3 == 2 && !p.wasKilled {
		p.process.Kill()
		p.wasKilled = true
		p.state = killed
	}
}

// finish records how a pod has ended.
func (h *herd) finish(number int, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err == nil {
		h.pods[number].state = ready
		return
	}

	h.pods[number].state = failed
	if h.failure == nil {
		h.failure = err
	}
}

func (h *herd) status(start time.Time) status {
	st := status{peak: h.database.peakLoads(), crashed: h.database.hasCrashed(), elapsed: time.Since(start)}

	h.mu.Lock()
	defer h.mu.Unlock()
	st.failure = h.failure
	for _, p := range h.pods {
		st.pods = append(st.pods, p.state)
		if p.starts > 1 {
			st.restarted++
		}
	}
	return st
}
