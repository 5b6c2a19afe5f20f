package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/semserver/semserver/internal/testing/testserver"
)

// folder is this directory, relative to the repository root.
const folder = "tests/clients/redis"

var errFailed = errors.New("some steps failed")

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// matrix is one run.
type matrix struct {
	only     string   // substring that selects clients
	modes    []string // of the server
	parallel int      // number of concurrent scenarios
	secure   tlsServer
}

func run(ctx context.Context, args []string) error {
	m := &matrix{}
	flags := flag.NewFlagSet("redis", flag.ContinueOnError)
	flags.StringVar(&m.only, "only", "", "run clients whose `name` contains this")
	wanted := flags.String("modes", strings.Join(modes(), ","), "run these `modes` of the server")
	ready := flags.Bool("setup", false, "only install and build the clients")
	flags.IntVar(&m.parallel, "parallel", 6, "number of scenarios to run at a time")
	if err := flags.Parse(args); err != nil {
		return err
	}
	m.modes = strings.Split(*wanted, ",")
	names, err := clients(m.only)
	if err != nil {
		return err
	}
	if err := setUp(ctx, folder, names); err != nil || *ready {
		return err
	}

	var results []result
	err = testserver.Run("", func(t testing.TB) error {
		m.secure = startTLSServer(t)
		results = m.runAll(ctx, names)
		return nil
	})
	passed := printTable(os.Stdout, results)
	if !passed {
		return errors.Join(errFailed, err)
	}
	return err
}

// clients returns the client directories whose name contains the filter.
func clients(only string) ([]string, error) {
	var names []string
	for _, depth := range []string{"*", "*/*"} {
		scenarios, err := filepath.Glob(filepath.Join(folder, depth, "scenario"))
		if err != nil {
			return nil, fmt.Errorf("look for clients: %w", err)
		}
		for _, scenario := range scenarios {
			name, err := filepath.Rel(folder, filepath.Dir(scenario))
			if err != nil {
				return nil, fmt.Errorf("look for clients: %w", err)
			}
			if isFile(scenario) && strings.Contains(name, only) {
				names = append(names, name)
			}
		}
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("no client %q in %s: run it in the root of the repository", only, folder)
	}
	return names, nil
}

func isFile(path string) bool {
	at, err := os.Stat(path)
	return err == nil && at.Mode().IsRegular()
}

// runAll runs the scenario of each client in each mode.
func (m *matrix) runAll(ctx context.Context, names []string) []result {
	results := make([]result, 0, len(names)*len(m.modes))
	for _, name := range names {
		for _, mode := range m.modes {
			results = append(results, result{client: name, mode: mode})
		}
	}
	slots := make(chan struct{}, m.parallel)
	var all sync.WaitGroup
	for i := range results {
		all.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			m.runOne(ctx, &results[i])
		})
	}
	all.Wait()
	return results
}

// runOne runs one scenario on its own servers.
func (m *matrix) runOne(ctx context.Context, r *result) {
	r.failure = testserver.Run("", func(t testing.TB) error {
		p := deploy(t, r.mode, m.secure)
		var err error
		r.seen, err = p.scenario(ctx, r.client)
		if err != nil {
			return err
		}
		return checkLeaks(ctx, p.main.Addr)
	})
}
