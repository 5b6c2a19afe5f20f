package monitor

import (
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/semserver/semserver/internal/glob"
)

// maxLimit is the largest Config.Limit. It keeps a scrape well within scrapeTimeout.
const maxLimit = 10_000

// Config selects the semaphores that have their own metrics.
type Config struct {
	Patterns []string // Redis globs; if empty, every key matches
	Limit    int      // the most semaphores that get their own metrics; 0 switches these metrics off

	// HistoryInterval is the time between two samples of the history; 0 switches the history off.
	HistoryInterval time.Duration
	// InferChanges must be set unless the backend calls Monitor.Applied. The history then uses only what this server
	// sees: its samples, its replies, and Monitor.Expired.
	InferChanges bool
}

// DefaultConfig returns the configuration of a server that is started without flags, except that it has no history. The
// default interval depends on the backend.
func DefaultConfig() Config { return Config{Limit: 1000} }

// Validate returns an error for the first invalid setting. The error names the setting by its flag.
func (c Config) Validate() error {
	if c.Limit < 0 || c.Limit > maxLimit {
		return fmt.Errorf("--metrics-limit must be between 0 and %d, not %d", maxLimit, c.Limit)
	}
	validInterval := c.HistoryInterval >= 0 && c.HistoryInterval <= time.Hour && c.HistoryInterval%time.Second == 0
	if !validInterval {
		return fmt.Errorf("--history-interval must be whole seconds between 0 and 1h, not %v", c.HistoryInterval)
	}
	for _, p := range c.Patterns {
		if p == "" || len(p) > glob.MaxPattern {
			return fmt.Errorf("--metrics-match: a pattern must have 1 to %d bytes", glob.MaxPattern)
		}
		if !glob.Valid(p) {
			return fmt.Errorf("--metrics-match: pattern %q has an unclosed [ or a trailing backslash", p)
		}
	}
	return nil
}

// Monitor observes one server. It is safe for concurrent use.
type Monitor struct {
	ready     func() error // see New
	selection *selection   // the semaphores that have their own metrics
	history   *history
	nextRead  atomic.Pointer[sharedRead] // the read that runs now, or else the one that will run next

	log     slog.Handler
	quota   quota
	dropped prometheus.Counter // events that are missing from the log
}

// New returns a monitor, and registers its own metrics with registry. The configuration must pass [Config.Validate].
// ready returns nil while the backend can execute requests, and must not block. Nor may the writer of log.
//
// The caller must run [Monitor.ReadBackend].
func New(cfg Config, registry prometheus.Registerer, ready func() error, log *slog.Logger) *Monitor {
	history := newHistory(cfg)
	m := &Monitor{
		ready:     ready,
		selection: newSelection(cfg, history.deselect),
		history:   history,
		log:       log.Handler(),
		dropped: promauto.With(registry).NewCounter(prometheus.CounterOpts{
			Name: "semserver_events_dropped_total",
			Help: "Events that are missing from the log because it was too slow, or because there were too many of one kind.",
		}),
	}
	m.nextRead.Store(newSharedRead())
	return m
}
