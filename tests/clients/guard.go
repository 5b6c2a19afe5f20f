package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// guard is an example program that works while holding a permit. The script named guard in the client's
// directory runs it.
type guard struct {
	client, program string
	edits           []string // replacement pairs for a short lease and endless work
	shortWait       []string // replacement pairs for a short wait
	login           []string // replacement pairs for a wrong password
}

// guardLease is the lease of an edited guard.
const guardLease = 9 * time.Second

// shortWait is the wait of a guard that should time out. It exceeds one attempt on an unresponsive server.
const shortWait = 8 * time.Second

func guards() []guard {
	return []guard{
		{
			client: "redispy", program: "guard.py",
			edits:     []string{"LEASE = 30 ", "LEASE = 9 ", "range(3)", "range(1000)"},
			shortWait: []string{"WAIT = 300 ", "WAIT = 8 "},
			login:     []string{"OPTIONS = {}", `OPTIONS = {"password": "wrong"}`},
		},
		{
			client: "ioredis", program: "guard.js",
			edits:     []string{"lease = 30_000;", "lease = 9_000;", "row < 3;", "row < 1000;"},
			shortWait: []string{"wait = 300_000;", "wait = 8_000;"},
			login:     []string{"options = {}", "options = { password: 'wrong' }"},
		},
	}
}

// guardTest is one test of a guard.
type guardTest struct {
	what string
	try  func(*fixture) error
}

func guardTests() []guardTest {
	return []guardTest{
		{"runs and releases its permit", runsAndReleases},
		{"leaves the queue when it is stopped", leavesQueue},
		{"exits when its permit is revoked", exitsWhenRevoked},
		{"exits before its lease expires", exitsBeforeExpiry},
		{"survives leader crashes", survivesLeaderCrash},
		{"retries while the server is down", retriesWhileDown},
		{"retries while the server hangs", retriesWhileHung},
		{"exits on a wrong password", exitsOnWrongPassword},
		{"stops promptly while the server is down", stopsWhileDown},
		{"stops promptly while the server hangs", stopsWhileHung},
	}
}

// testGuards tests the guards of these clients, prints the results and reports whether all passed.
func (m *matrix) testGuards(ctx context.Context, w io.Writer, clients []string) bool {
	var all sync.WaitGroup
	results := make([]strings.Builder, len(guards()))
	good := make([]bool, len(guards()))
	for i, g := range guards() {
		good[i] = true
		if !slices.Contains(clients, g.client) {
			continue
		}
		all.Go(func() {
			for n, t := range guardTests() {
				err := m.testGuard(ctx, g, fmt.Sprint(n), t)
				good[i] = good[i] && err == nil
				outcome := "ok"
				if err != nil {
					outcome = "failed: " + err.Error()
				}
				fmt.Fprintf(&results[i], "%s %s: %s\n", g.program, t.what, outcome)
			}
		})
	}
	all.Wait()
	for i := range results {
		fmt.Fprint(w, results[i].String())
	}
	return !slices.Contains(good, false)
}

func (m *matrix) testGuard(ctx context.Context, g guard, name string, t guardTest) (err error) {
	ctx, cancel := context.WithTimeout(ctx, scenarioTimeout)
	defer cancel()
	data := filepath.Join(m.temp, g.program+"-"+name)
	if err := os.Mkdir(data, 0o700); err != nil {
		return fmt.Errorf("create directory: %w", err)
	}
	s := &fixture{ctx: ctx, guard: g, binary: m.binary, data: data}
	defer func() { err = errors.Join(err, s.close()) }()
	return t.try(s)
}

// edited writes a copy of the program with the replacement pairs applied.
func (g guard) edited(folder string, edits []string) (string, error) {
	text, err := os.ReadFile(filepath.Join("examples", g.program))
	if err != nil {
		return "", fmt.Errorf("edit the guard: %w", err)
	}
	for i := 0; i < len(edits); i += 2 {
		if strings.Count(string(text), edits[i]) != 1 {
			return "", fmt.Errorf("edit %s: want %q in it once", g.program, edits[i])
		}
	}
	path := filepath.Join(folder, g.program)
	if err := os.WriteFile(path, []byte(strings.NewReplacer(edits...).Replace(string(text))), 0o600); err != nil {
		return "", fmt.Errorf("edit the guard: %w", err)
	}
	return path, nil
}
