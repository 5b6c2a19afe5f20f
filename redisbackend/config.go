package redisbackend

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

// Config configures an Engine. Start from DefaultConfig.
type Config struct {
	// Redis holds the connection options. The engine sets the library, the watermarks, the channels and the logger.
	Redis  conn.Options
	Prefix string // starts the names of all keys and channels
	Limits semaphore.Limits
	// Hold is how long a request without WAIT is retried while Redis is unavailable.
	Hold time.Duration
	// ReconcileEvery is how often the server starts a walk over all semaphores, unless one is still running.
	ReconcileEvery time.Duration
	// ReconcileGrace is how long the List of free permits must stay untouched before missing ones are replenished.
	ReconcileGrace time.Duration
	// NoRestore makes every loss of data a new start.
	NoRestore bool
	// Expired is called for each lease that a call of this server finds expired. It must not block.
	Expired func(semaphore.Expiry)
	// Applied is called for what the calls of all servers change or find expired, with Redis's time. It must not block.
	Applied func(at time.Time, expired []semaphore.Expiry, changes []semaphore.Change)
	// Missed is called whenever Applied may have missed events of other servers. It must not block.
	Missed func()

	Logger  *slog.Logger
	Metrics *Metrics
}

// Target says where Redis is: one server, the Sentinels of a master, or the nodes of a Redis Cluster.
type Target = conn.Target

// FailoverLease is the default lease for a Redis that can fail over. With Sentinel's defaults, nobody can renew for over
// 30 seconds, and a holder may have used a third of its lease before.
const FailoverLease = 90 * time.Second

// ParseURL parses the value of --redis. Its errors never contain the password.
func ParseURL(url string) (Target, error) { return conn.ParseURL(url) }

// DefaultConfig returns the configuration of a server that is started with only --redis.
func DefaultConfig(target Target) Config {
	return Config{
		Redis:          conn.Options{Target: target, Timeout: conn.DefaultTimeout},
		Prefix:         "sem:",
		Limits:         semaphore.DefaultLimits(),
		Hold:           5 * time.Second,
		ReconcileEvery: 10 * time.Second,
		ReconcileGrace: 3 * time.Second,
		Expired:        func(semaphore.Expiry) {},
		Applied:        func(time.Time, []semaphore.Expiry, []semaphore.Change) {},
		Missed:         func() {},
		Logger:         slog.New(slog.DiscardHandler),
		Metrics:        NewMetrics(nil),
	}
}

// Validate returns an error that names the flag of the first invalid setting. It
// reads password and certificate files, but does not connect to Redis.
func (c Config) Validate() error {
	switch {
	case c.Redis.Timeout < 10*time.Millisecond || c.Redis.Timeout > 10*time.Second:
		return errors.New("--redis-timeout must be between 10ms and 10s")
	case c.Hold <= 0 || c.Hold > time.Hour:
		return errors.New("--hold must be positive and at most 1h")
	case c.ReconcileEvery < 100*time.Millisecond || c.ReconcileEvery > time.Hour:
		return errors.New("--reconcile-every must be between 100ms and 1h")
	case c.ReconcileGrace < 100*time.Millisecond || c.ReconcileGrace > time.Hour:
		return errors.New("--reconcile-grace must be between 100ms and 1h")
	case len(c.Prefix) > semaphore.MaxName:
		return fmt.Errorf("--redis-prefix must be at most %d bytes", semaphore.MaxName)
	}
	if err := c.Redis.Validate(); err != nil {
		return fmt.Errorf("--redis: %w", err)
	}
	if _, err := script.NewLayout(c.Prefix, c.Redis.Target.Mode == conn.Cluster); err != nil {
		return fmt.Errorf("--redis-prefix: %w", err)
	}
	return c.Limits.Validate()
}
