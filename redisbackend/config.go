package redisbackend

import (
	"log/slog"
	"time"

	"github.com/semserver/semserver/redisbackend/conn"
	"github.com/semserver/semserver/redisbackend/script"
	"github.com/semserver/semserver/semaphore"
)

// Config configures an Engine. Start from DefaultConfig.
type Config struct {
	// Redis says how to connect. The engine sets the library, the channel and the logger.
	Redis   conn.Options
	Prefix  string // of all keys and channels
	HashTag script.Tagging
	Limits  semaphore.Limits
	// Hold is how long a request without WAIT is retried while Redis is unavailable.
	Hold time.Duration
	// ReconcileEvery is the pause between two passes of the reconciler.
	ReconcileEvery time.Duration
	// ReconcileGrace is how long a semaphore must stay untouched before the reconciler restores missing permits.
	ReconcileGrace time.Duration

	Logger  *slog.Logger // optional
	Metrics *Metrics     // optional
}

// DefaultConfig returns the configuration of a server that is started with no flag but --redis.
func DefaultConfig(target conn.Target) Config {
	return Config{
		Redis:          conn.Options{Target: target, Timeout: conn.DefaultTimeout},
		Prefix:         "sem:",
		HashTag:        script.TagAuto,
		Limits:         semaphore.DefaultLimits(),
		Hold:           5 * time.Second,
		ReconcileEvery: 10 * time.Second,
		ReconcileGrace: 3 * time.Second,
	}
}
