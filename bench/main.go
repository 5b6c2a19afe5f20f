package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/semserver/semserver/bench/report"
	"github.com/semserver/semserver/internal/testing/testserver"
)

// measurement is a benchmark. It starts its servers on b.t, and passes its results to b.record.
type measurement struct {
	name string
	run  func(ctx context.Context, b *bench) error

	// onRequest leaves the measurement out unless -only names it. A -quick run includes it.
	onRequest bool
}

func measurements() []measurement {
	return []measurement{
		{name: "disk", run: disk},
		{name: "libraries", run: libraries},
		{name: "shared", run: shared},
		{name: "latency", run: latencyCurve},
		{name: "throughput", run: throughput},
		{name: "network", run: network},
		{name: "redis-time", run: redisTime},
		{name: "idle", run: idle},
		{name: "handover", run: handover},
		{name: "failover", run: failover},

		{name: "memory", run: memory},
		{name: "growth", run: growth},
		{name: "snapshot", run: snapshot},
		{name: "endurance", run: endurance, onRequest: true},

		{name: "against", run: against, onRequest: true},
		{name: "proxy", run: proxyOverhead, onRequest: true},
	}
}

// settings are the flags.
type settings struct {
	selected []measurement // by -only
	quick    bool          // a measurement shrinks until it takes seconds, and its results mean nothing
	publish  bool

	binary  string // the path to semserver
	against string // the path to another build of semserver
	dir     string // for the servers' data

	rounds   int
	duration time.Duration // of one timed run
	warmup   time.Duration // of one JVM
	endure   time.Duration // of the measurement "endurance"
	requests map[int]int   // by pipeline depth
	waiters  int           // the number of waiting connections
}

// quickDefaults are the flags that -quick implies.
var quickDefaults = []string{
	"-rounds=1", "-for=200ms", "-warmup=1s", "-requests=1000", "-requests16=4000", "-waiters=200", "-endure=300ms",
}

func parse(args []string) (settings, error) {
	s := settings{requests: map[int]int{}}
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	only := flags.String("only", "", "run only the measurements with these comma-separated `names`, or \"none\": "+names())
	flags.BoolVar(&s.quick, "quick", false, "run every measurement briefly, to check that it works")
	flags.BoolVar(&s.publish, "publish", false, "update "+publishedResults+", the performance page and the README")
	flags.StringVar(&s.binary, "binary", "", "`path` to semserver (default: build it)")
	flags.StringVar(&s.against, "against", "", "`path` to another semserver, for the measurement \"against\"")
	flags.StringVar(&s.dir, "dir", "", "data `directory`, on the disk to measure (default: the system's temporary directory)")
	flags.IntVar(&s.rounds, "rounds", 5, "`number` of rounds per measurement; the median is reported")
	flags.DurationVar(&s.duration, "for", time.Second, "`time` of one load in a round; \"libraries\" takes five times as long")
	flags.DurationVar(&s.warmup, "warmup", time.Minute, "`time` that each JVM runs its loads before the first round")
	flags.DurationVar(&s.endure, "endure", 10*time.Minute, "`time` for which \"endurance\" renews a million permits")
	single := flags.Int("requests", 30_000, "requests per throughput run without pipelining")
	deep := flags.Int("requests16", 200_000, "requests per throughput run at pipeline depth 16")
	flags.IntVar(&s.waiters, "waiters", 10_000, "number of waiting connections")
	if err := flags.Parse(args); err != nil {
		return s, err
	}
	if flags.NArg() > 0 {
		return s, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}
	if s.quick {
		// The user's flags come last, so they take precedence.
		if err := flags.Parse(slices.Concat(quickDefaults, args)); err != nil {
			return s, err
		}
	}
	s.requests[1] = *single
	s.requests[16] = *deep

	least := min(s.rounds, *single, *deep, s.waiters)
	if least < 1 {
		return s, fmt.Errorf("invalid count %d: must be at least 1", least)
	}
	if min(s.duration, s.warmup, s.endure) < time.Millisecond {
		return s, errors.New("-for, -warmup and -endure must be at least 1ms")
	}
	if s.quick && s.publish {
		return s, errors.New("-quick cannot be combined with -publish, because its results mean nothing")
	}

	var err error
	s.selected, err = s.choose(*only)
	return s, err
}

// choose returns the measurements that a value of -only selects.
func (s settings) choose(only string) ([]measurement, error) {
	all := measurements()
	if only == "none" {
		return nil, nil
	}
	if only == "" {
		return slices.DeleteFunc(all, func(m measurement) bool { return !s.runsByDefault(m) }), nil
	}

	var chosen []measurement
	for name := range strings.SplitSeq(only, ",") {
		i := slices.IndexFunc(all, func(m measurement) bool { return m.name == name })
		if i < 0 {
			return nil, fmt.Errorf("unknown measurement %q; the measurements are %s", name, names())
		}
		chosen = append(chosen, all[i])
	}
	return chosen, nil
}

// runsByDefault reports whether a measurement runs without -only.
func (s settings) runsByDefault(m measurement) bool {
	if s.quick {
		return true
	}
	if m.name == "against" {
		return s.against != ""
	}
	return !m.onRequest
}

func names() string {
	var all []string
	for _, m := range measurements() {
		all = append(all, m.name)
	}
	return strings.Join(all, ", ")
}

// bench is one run of the program.
type bench struct {
	settings
	began       time.Time
	javaIsBuilt bool

	// These belong to the current measurement.
	t      testing.TB // owns its servers
	result *report.Measurement
	rows   []row
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if value := os.Getenv(plainProxyVariable); value != "" {
		return servePlainProxy(value)
	}

	s, err := parse(args)
	if err != nil {
		return err
	}
	b := &bench{settings: s, began: time.Now()}
	out, err := b.openOutput()
	if err != nil {
		return err
	}
	if err := usePinnedRedis(); err != nil {
		return err
	}
	b.warnIfBusy()

	// A failed measurement keeps its previous entry in the file, and does not stop the others.
	origin := describeRun(args)
	var failed []string
	for i, m := range b.selected {
		b.progress("== %s (%d of %d)", m.name, i+1, len(b.selected))
		err := b.measure(ctx, m, origin)
		if ctx.Err() != nil {
			return fmt.Errorf("interrupted; the finished measurements are in %s", out.resultsPath)
		}
		if err != nil {
			b.progress("%s FAILED: %v", m.name, err)
			failed = append(failed, m.name)
			continue
		}
		b.print(os.Stdout)
		out.results.Put(b.result)
		if err := out.results.Save(out.resultsPath); err != nil {
			return err
		}
	}

	err = out.writePage()
	if err == nil {
		b.progress("the results are in %s and %s", out.resultsPath, filepath.Join(out.pageDir, pageName))
	}
	if len(failed) > 0 {
		err = errors.Join(err, fmt.Errorf("some measurements failed; repeat them with -only %s", strings.Join(failed, ",")))
	}
	return err
}

// measure runs a measurement, and leaves its figures in b.result.
func (b *bench) measure(ctx context.Context, m measurement, origin report.Measurement) error {
	began := time.Now()
	b.rows = nil
	b.result = &origin
	b.result.Name = m.name
	b.result.Date = began.UTC().Format(time.DateOnly)
	b.result.Versions = map[string]string{"Go": strings.TrimPrefix(runtime.Version(), "go")}

	err := testserver.Run(b.dir, func(t testing.TB) error {
		b.t = t
		b.build()
		return m.run(ctx, b)
	})
	b.result.Seconds = int(time.Since(began).Round(time.Second).Seconds())
	return err
}

// build builds semserver, unless -binary names one.
func (b *bench) build() {
	if b.binary == "" {
		b.progress("building semserver")
		b.binary = testserver.Build(b.t, "cmd/semserver")
	}
}

// progress prints a line, after the minutes and seconds since the start.
func (b *bench) progress(format string, args ...any) {
	seconds := int(time.Since(b.began).Seconds())
	fmt.Fprintf(os.Stderr, "%2d:%02d %s\n", seconds/60, seconds%60, fmt.Sprintf(format, args...))
}
