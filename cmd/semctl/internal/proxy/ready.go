package proxy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/client/semhttp"
	"github.com/semserver/semserver/internal/wakeup"
	"github.com/semserver/semserver/semaphore"
)

const (
	// readyTimeout is how long /readyz waits for a connection to semserver. It is below the default timeout of a Kubernetes probe.
	readyTimeout = 800 * time.Millisecond

	// checkInterval is the time between two checks of the limits. They run in the background, because a server that hangs
	// must not delay /readyz: a proxy that fails open has to stay ready.
	checkInterval = 2 * time.Second

	// trialGroup stands for the groups that a header names.
	trialGroup = "semctl-proxy"
)

var errNotChecked = errors.New("the semaphores have not been checked yet")

// ready returns nil if the proxy can forward requests. It does not check the upstream, which has its own probes.
func (p *Proxy) ready(ctx context.Context) error {
	if p.draining.Load() {
		return errShutdown
	}

	if !p.config.FailsOpen {
		ctx, cancel := context.WithTimeout(ctx, readyTimeout)
		defer cancel()
		if err := p.config.Client.Ready(ctx); err != nil {
			return fmt.Errorf("no connection to semserver: %w", err)
		}
	}
	return *p.checker.mistake.Load()
}

// checker looks for a mistake that makes every acquire fail, such as a misspelled semaphore or a missing permission.
type checker struct {
	config *Config

	mistake atomic.Pointer[error] // the result of the last check; the pointer is never nil
	suspect atomic.Bool           // an acquire has failed in a way that a mistake would explain

	metNoSemaphore atomic.Bool // a request has failed with NOSEM, so no template creates a missing semaphore

	// passed has an entry for each semaphore whose trial has succeeded. The value says whether it existed then. Only run uses it.
	passed map[string]bool
}

func newChecker(config *Config) *checker {
	c := &checker{config: config, passed: map[string]bool{}}
	initial := errNotChecked
	if config.FailsOpen {
		initial = nil // the proxy may start during an outage
	}
	c.mistake.Store(&initial)
	return c
}

// run checks the limits until ctx ends, and logs each change. Without repeat, it returns after the first result.
func (c *checker) run(ctx context.Context, repeat bool) {
	logged := "" // the mistake that the log shows last
	for {
		err := c.check(ctx)
		if ctx.Err() != nil {
			return
		}

		// An outage says nothing about the configuration, so the last result stands.
		if !errors.Is(err, client.ErrUnavailable) {
			c.mistake.Store(&err)
			switch {
			case err != nil && err.Error() != logged:
				c.config.Logger.Error("not ready, because every acquire would fail", "error", err)
				logged = err.Error()
			case err == nil && logged != "":
				c.config.Logger.Info("ready")
				logged = ""
			}
			if !repeat {
				return
			}
		}

		if !wakeup.Sleep(ctx, checkInterval, nil) {
			return
		}
	}
}

// check returns the first mistake in the limits.
func (c *checker) check(ctx context.Context) error {
	if c.suspect.Swap(false) {
		clear(c.passed)
	}
	for _, limit := range c.config.Limits {
		if err := c.checkLimit(ctx, limit); err != nil {
			return fmt.Errorf("semaphore %q: %w", limit.Name, err)
		}
	}
	return nil
}

func (c *checker) checkLimit(ctx context.Context, limit semhttp.Limit) error {
	// Other errors are left to the trial. A template may create a missing semaphore, and the proxy needs no permission to read.
	info, err := c.config.Client.Info(ctx, limit.Name)
	if errors.Is(err, client.ErrUnavailable) {
		return err
	}
	exists := err == nil
	missing := errors.Is(err, client.ErrNoSemaphore)

	demand := client.DemandOf(limit.Options...)
	if err := c.checkSize(demand, info); err != nil {
		return err
	}

	// A trial is a write, and counts as an error in the server's metrics. So repeat it only after a change.
	existed, hasPassed := c.passed[limit.Name]
	if hasPassed && existed == exists {
		return nil
	}
	delete(c.passed, limit.Name)

	// Ask for more permits than there are. The server checks the size last, so it finds every other mistake, and yet
	// grants nothing.
	permits := int64(semaphore.MaxCapacity)
	if missing && demand.Capacity > 0 && !hasPassed {
		// A real grant creates the semaphore, so that an operator can change it before the first request. SEM.CREATE would
		// ignore templates, and overrule a later --capacity. If the semaphore is deleted later, the next request creates it.
		permits = 1
	}
	err = c.tryAnyGroup(ctx, limit, permits, missing && c.metNoSemaphore.Load())
	if errors.Is(err, client.ErrNoSemaphore) {
		return errors.New("it does not exist; " + c.noSemaphoreHint())
	}
	if err != nil {
		return err
	}
	c.passed[limit.Name] = exists
	return nil
}

// checkSize returns an error if the server would answer every request with TOOMANY. info is zero if it is unknown.
func (c *checker) checkSize(demand client.Demand, info client.Info) error {
	if info.CapacitySource == client.CapacityFromOperator && info.Capacity > 0 && demand.Permits > info.Capacity {
		return fmt.Errorf("--permits is %d, but the capacity is %d", demand.Permits, info.Capacity)
	}
	if info.CapacitySource != client.CapacityFromOperator && demand.Capacity > 0 && demand.Permits > demand.Capacity {
		return fmt.Errorf("--permits is %d, but --capacity is %d", demand.Permits, demand.Capacity)
	}

	budget := info.Settings.Budget
	if budget != nil && c.config.Headers.Cost == "" && demand.Cost > budget.Amount {
		return fmt.Errorf("--cost is %d, but the budget is %d", demand.Cost, budget.Amount)
	}
	return nil
}

// tryAnyGroup is try for the groups that a header may name. The user's %G rules may allow neither trialGroup nor the default
// group. Each then gets a refusal of its own, unlike with any other missing permission. But the server has not looked for
// the semaphore, so isMissing decides.
func (c *checker) tryAnyGroup(ctx context.Context, limit semhttp.Limit, permits int64, isMissing bool) error {
	if c.config.Headers.Group == "" {
		return c.try(ctx, limit, permits)
	}

	denied := &client.Error{Code: "NOPERM"}
	first := c.try(ctx, limit, permits, client.Group(trialGroup))
	if !errors.Is(first, denied) {
		return first
	}
	second := c.try(ctx, limit, permits)
	switch {
	case !errors.Is(second, denied), second.Error() == first.Error():
		return second
	case isMissing:
		return client.ErrNoSemaphore
	default:
		return nil
	}
}

// try sends an acquire like that of a request, and releases what it gets. A lack of permits is no error.
func (c *checker) try(ctx context.Context, limit semhttp.Limit, permits int64, more ...client.Option) error {
	options := slices.Concat(limit.Options, more, []client.Option{client.Permits(permits), client.Wait(0)})
	permit, err := c.config.Client.Acquire(ctx, limit.Name, options...)
	switch {
	case err == nil:
		permit.Settle(0)
		permit.ReleaseAsync()
		return nil
	case errors.Is(err, client.ErrTooMany), errors.Is(err, client.ErrNoPermit):
		return nil
	default:
		return err
	}
}

// noSemaphoreHint suggests a fix for a missing semaphore.
func (c *checker) noSemaphoreHint() string {
	if c.config.Headers.Group != "" {
		// --capacity would create it without any limit for the groups.
		return "check --sem, or create it with: semctl create NAME TOTAL --group-limit N"
	}
	return "check --sem, create it, or add --capacity N"
}
