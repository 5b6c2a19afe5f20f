package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/semserver/semserver/internal/testing/testserver"
)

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
	clients  []redisClient
	modes    []string // of the server
	parallel int      // number of concurrent scenarios
	secure   tlsServer
}

func run(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("redis", flag.ContinueOnError)
	all := flags.Bool("all", false, "also run the optional clients")
	only := flags.String("only", "", "run the clients, optional or not, whose language or name contains `text`")
	modeList := flags.String("modes", strings.Join(modes(), ","), "run these `modes` of the server")
	parallel := flags.Int("parallel", 6, "number of scenarios to run at a time")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if _, err := os.Stat(folder); err != nil {
		return fmt.Errorf("run this command in the root of the repository: %w", err)
	}

	m := &matrix{
		clients:  selectClients(*only, *all),
		modes:    strings.Split(*modeList, ","),
		parallel: *parallel,
	}
	if len(m.clients) == 0 {
		return fmt.Errorf("no client matches %q; see %s/clients.go", *only, folder)
	}
	for _, c := range m.clients {
		if err := c.setUp(ctx); err != nil {
			return err
		}
	}

	var results []result
	err := testserver.Run("", func(t testing.TB) error {
		m.secure = startTLSServer(t)
		results = m.runAll(ctx)
		return nil
	})
	passed := printTable(os.Stdout, results)
	if !passed {
		return errors.Join(errFailed, err)
	}
	return err
}

// selectClients applies the flags -only and -all.
func selectClients(only string, all bool) []redisClient {
	if only != "" {
		return slices.DeleteFunc(clients(), func(c redisClient) bool {
			return !strings.Contains(strings.ToLower(c.title()), strings.ToLower(only))
		})
	}
	if all {
		return clients()
	}
	return slices.DeleteFunc(clients(), func(c redisClient) bool { return c.optional })
}

// runAll runs the scenario of each client in each mode.
func (m *matrix) runAll(ctx context.Context) []result {
	var results []result
	for _, c := range m.clients {
		for _, mode := range m.modes {
			results = append(results, result{client: c, mode: mode})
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
		return p.checkLeaks(ctx)
	})
}
