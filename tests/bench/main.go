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
	"testing"
	"text/tabwriter"

	"github.com/semserver/semserver/tests/internal/testserver"
)

// settings are the flags.
type settings struct {
	rounds   int
	only     string
	binary   string
	semctl   string
	dir      string
	requests map[int]int // by pipeline depth
	waiters  int
	leases   int
	idle     int
	etcd     bool
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func parse(args []string) (settings, error) {
	s := settings{requests: map[int]int{}}
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	flags.IntVar(&s.rounds, "rounds", 5, "`number` of rounds per measurement; the median is reported")
	flags.StringVar(&s.only, "only", "", "run only measurements whose name contains `text`: "+strings.Join(names(), ", "))
	flags.StringVar(&s.binary, "binary", "", "`path` to semserver (default: build it)")
	flags.StringVar(&s.semctl, "semctl", "", "`path` to semctl (default: build it)")
	flags.StringVar(&s.dir, "dir", "", "data `directory`, on the disk to measure (default: the system's temporary directory)")
	single := flags.Int("requests", 50_000, "requests per throughput run without pipelining")
	deep := flags.Int("requests16", 200_000, "requests per throughput run at pipeline depth 16")
	flags.IntVar(&s.waiters, "waiters", 10_000, "number of waiting connections")
	flags.IntVar(&s.leases, "leases", 100_000, "number of leases that expire at once")
	flags.IntVar(&s.idle, "idle", 100_000, "number of idle semaphores in Redis mode, and beside the history")
	flags.BoolVar(&s.etcd, "etcd", true, "compare the three-node cluster with etcd")
	if err := flags.Parse(args); err != nil {
		return s, err
	}
	s.requests[1] = *single
	s.requests[16] = *deep
	if least := slices.Min([]int{s.rounds, *single, *deep, s.waiters, s.leases, s.idle}); least < 1 {
		return s, fmt.Errorf("invalid count %d: must be at least 1", least)
	}
	return s, nil
}

// measurement is a benchmark that adds one or more rows to the results.
type measurement struct {
	name string
	run  func(ctx context.Context, b *bench) error
}

func measurements() []measurement {
	return []measurement{
		{"throughput", throughput},
		{"handover", handover},
		{"handover-three", clusterHandover},
		{"expiry", expiry},
		{"memory", memory},
		{"history", history},
		{"three", clusterThroughput},
		{"failover", failover},
		{"snapshot", snapshot},
		{"redismode", redisMode},
		{"proxy", proxyOverhead},
	}
}

func names() []string {
	var all []string
	for _, m := range measurements() {
		all = append(all, m.name)
	}
	return all
}

// bench is one run of the program.
type bench struct {
	settings
	t    testing.TB // owns the servers of the current measurement
	rows []row
}

// row is a line of the result table. If target is empty, passed is ignored.
type row struct {
	name, value, baseline, ratio, target string
	passed                               bool
}

func run(ctx context.Context, args []string) error {
	if value := os.Getenv(plainProxyVariable); value != "" {
		return servePlainProxy(value)
	}

	s, err := parse(args)
	if err != nil {
		return err
	}
	b := &bench{settings: s}
	if b.selected("three") && b.etcd {
		if err := checkEtcd(); err != nil {
			return err
		}
	}
	b.warnIfBusy()
	defer b.print()
	for _, m := range measurements() {
		if !b.selected(m.name) {
			continue
		}
		err := testserver.Run(b.dir, func(t testing.TB) error {
			b.t = t
			b.build()
			return m.run(ctx, b)
		})
		if err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
	}
	return nil
}

// selected reports whether -only matches a measurement.
func (b *bench) selected(name string) bool { return strings.Contains(name, b.only) }

// build builds the binaries that no flag provides.
func (b *bench) build() {
	if b.binary == "" {
		b.progress("building semserver")
		b.binary = testserver.Build(b.t, "cmd/semserver")
	}
	if b.semctl == "" {
		b.progress("building semctl")
		b.semctl = testserver.Build(b.t, "cmd/semctl")
	}
}

func (b *bench) progress(format string, args ...any) {
	fmt.Fprintf(os.Stderr, format+"\n", args...)
}

// warnIfBusy prints a warning if the load average is high.
func (b *bench) warnIfBusy() {
	text, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return // not on Linux
	}
	var load float64
	if n, _ := fmt.Sscan(string(text), &load); n == 1 && load > 0.5 {
		b.progress("the machine is busy (load %.1f); results will be unreliable", load)
	}
}

func (b *bench) print() {
	if len(b.rows) == 0 {
		return
	}
	out := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(out, "benchmark\tresult\tbaseline\tratio\ttarget\t")
	for _, r := range b.rows {
		verdict := ""
		if r.target != "" {
			verdict = map[bool]string{true: "pass", false: "FAIL"}[r.passed]
		}
		fmt.Fprintf(out, "%s\t%s\t%s\t%s\t%s\t%s\n", r.name, r.value, r.baseline, r.ratio, r.target, verdict)
	}
	_ = out.Flush()
}

// median returns the middle value, or the upper of the two middle values.
func median[V int64 | float64](series []V) V {
	sorted := slices.Clone(series)
	slices.Sort(sorted)
	return sorted[len(sorted)/2]
}
