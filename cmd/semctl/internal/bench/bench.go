package bench

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/resp"
)

// replyTimeout is how long a server may take to reply, in addition to Config.Wait.
const replyTimeout = 10 * time.Second

// Config describes a workload.
type Config struct {
	Servers      client.Config // only the addresses, the login and TLS are used
	Redis        bool          // the servers are plain Redis
	Clients      int           // connections, spread over the servers and semaphores
	Pipeline     int           // requests per batch
	Semaphores   int
	Capacity     int64         // per semaphore; 0 means enough for all clients
	Wait         time.Duration // how long an acquire waits in the queue
	Hold         time.Duration // how long a permit is held
	AcquiresOnly bool          // never release
	Rate         float64       // total acquires per second; 0 means unlimited
	Warmup       time.Duration // time before measuring starts
	For          time.Duration // time to measure
	Requests     int64         // if not 0, the number of acquires; overrides Warmup and For
}

// Validate returns an error that names the invalid flags, if any.
func (c Config) Validate() error {
	switch {
	case len(c.Servers.Addrs) == 0:
		return errors.New("--addr must not be empty")
	case min(c.Clients, c.Pipeline, c.Semaphores) < 1:
		return errors.New("--clients, --pipeline and --semaphores must be at least 1")
	case c.Capacity < 0 || c.Rate < 0 || c.Requests < 0:
		return errors.New("--capacity, --rate and --requests must not be negative")
	case min(c.Wait, c.Hold, c.Warmup) < 0:
		return errors.New("--wait, --hold and --warmup must not be negative")
	case c.Requests == 0 && c.For <= 0:
		return errors.New("--for or --requests must be positive")
	case c.Wait > 0 && (c.Pipeline > 1 || c.AcquiresOnly):
		return errors.New("--wait cannot be combined with --pipeline or --acquires-only")
	case c.Redis && c.capacity() > maxRedisPermits/int64(c.Semaphores):
		return fmt.Errorf("--redis supports at most %d permits in total; set a lower --capacity or --requests", maxRedisPermits)
	}
	return nil
}

// capacity returns the capacity of each semaphore.
func (c Config) capacity() int64 {
	needed := int64(c.Clients * c.Pipeline)
	if c.AcquiresOnly {
		needed += cmp.Or(c.Requests, 1<<31) // without Requests, use more acquires than any run will make
	}
	return cmp.Or(c.Capacity, needed)
}

// run is the state shared by all workers.
type run struct {
	Config
	target   target
	prefix   string // the random prefix of all keys and holder IDs
	addrs    []string
	dialers  []resp.Dialer // per address
	keys     []string      // the names of the semaphores
	held     []gauge       // the permits that are held, per key
	issued   atomic.Int64  // counts the acquires; each one's number becomes part of its holder ID
	recorder *recorder
}

// Run creates temporary semaphores, runs the workload and deletes them.
// If ctx ends early, it reports the measurements so far.
func Run(ctx context.Context, cfg Config) (Report, error) {
	if err := cfg.Validate(); err != nil {
		return Report{}, err
	}
	r, err := newRun(cfg)
	if err != nil {
		return Report{}, err
	}

	var setup, teardown [][]any
	for _, key := range r.keys {
		setup = append(setup, r.target.create(key, cfg.capacity())...)
		teardown = append(teardown, r.target.delete(key))
	}

	if err := r.exec(ctx, setup); err != nil {
		// Some semaphores may exist, and they never expire. The first error is the one that explains the failure.
		_ = r.exec(context.WithoutCancel(ctx), teardown)
		return Report{}, fmt.Errorf("create semaphores: %w", err)
	}
	report := r.measure(ctx)
	if err := r.exec(context.WithoutCancel(ctx), teardown); err != nil {
		return report, fmt.Errorf("delete semaphores: %w", err)
	}

	if report.Total.Granted+report.Total.Refused == 0 {
		return report, fmt.Errorf("no request completed (errors: %v)", report.Total.Errors)
	}
	return report, nil
}

func newRun(cfg Config) (*run, error) {
	r := &run{
		Config: cfg,
		target: semserver{},
		prefix: "semctl-bench-" + strings.ToLower(rand.Text()[:8]) + "-",
		held:   make([]gauge, cfg.Semaphores),
	}
	if cfg.Redis {
		r.target = newRedis()
	}
	if cfg.Requests > 0 {
		r.Warmup = 0
		r.For = client.Forever
	}
	for i := range cfg.Semaphores {
		r.keys = append(r.keys, fmt.Sprint(r.prefix, i))
	}

	addresses, err := resp.ParseAddresses(cfg.Servers.Addrs)
	if err != nil {
		return nil, err
	}
	dialer := resp.Dialer{
		TLS:          cfg.Servers.TLS,
		Username:     cfg.Servers.Username,
		Password:     cfg.Servers.Password,
		PasswordFile: cfg.Servers.PasswordFile,
	}
	for _, address := range addresses {
		r.addrs = append(r.addrs, address.Addr)
		r.dialers = append(r.dialers, dialer.For(address))
	}
	return r, nil
}

// dial connects to the server with the given index.
func (r *run) dial(ctx context.Context, server int) (*resp.Conn, error) {
	return r.dialers[server].Dial(ctx, r.addrs[server])
}

// exec runs commands on the first server where they all succeed.
func (r *run) exec(ctx context.Context, commands [][]any) error {
	var errs []error
	for server := range r.addrs {
		err := r.execOn(ctx, server, commands)
		if err == nil {
			return nil
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (r *run) execOn(ctx context.Context, server int, commands [][]any) error {
	conn, err := r.dial(ctx, server)
	if err != nil {
		return err
	}
	defer conn.Close()

	for _, args := range commands {
		if err := call(conn, args...); err != nil {
			return err
		}
	}
	return nil
}

// call runs one command and discards its reply, unless that is an error.
func call(conn *resp.Conn, args ...any) error {
	conn.SetDeadline(time.Now().Add(replyTimeout))
	reply, err := conn.Do(args...)
	if e, ok := reply.(resp.Error); ok {
		return e
	}
	return err
}

// measure runs the workers until the time is over or all requests are issued.
func (r *run) measure(ctx context.Context) Report {
	r.recorder = newRecorder(r.addrs, r.Warmup)
	ctx, cancel := context.WithTimeout(ctx, r.Warmup+r.For)
	defer cancel()

	// Take the report as soon as ctx ends, so that it excludes the time that the workers take to disconnect. If
	// the workers finish first, the call of finish below takes it.
	finish := sync.OnceValue(r.recorder.report)
	stop := context.AfterFunc(ctx, func() { finish() })
	defer stop()

	var workers sync.WaitGroup
	for id := range r.Clients {
		workers.Go(func() { newWorker(r, id).loop(ctx) })
	}
	workers.Wait()

	report := finish()
	report.Capacity = r.capacity()
	for i := range r.held {
		report.PeakHeld = max(report.PeakHeld, r.held[i].peak.Load())
	}
	return report
}
