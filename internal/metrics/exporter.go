package metrics

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/internal/glob"
	"github.com/semserver/semserver/semaphore"
)

// maxLimit is the largest Config.Limit. It keeps a scrape well within scrapeTimeout.
const maxLimit = 10_000

// Config selects the semaphores that have their own metrics.
type Config struct {
	Patterns      []string // Redis globs; if empty, every key matches
	Limit         int      // the most semaphores that get their own metrics; 0 switches these metrics off
	ExportMissing bool     // adds the gauge of missing permits, which only Redis mode can have
}

// DefaultConfig returns the configuration of a server that is started without flags.
func DefaultConfig() Config { return Config{Limit: 1000} }

// Validate returns an error for the first invalid setting. The error names the setting by its flag.
func (c Config) Validate() error {
	if c.Limit < 0 || c.Limit > maxLimit {
		return fmt.Errorf("--metrics-limit must be between 0 and %d, not %d", maxLimit, c.Limit)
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

// Exporter provides the metrics of the selected semaphores. It is safe for concurrent use.
type Exporter struct {
	Groups *GroupTable // what the groups have used; never nil

	ready         func() error               // see New
	selection     *selection                 // the semaphores that have their own metrics
	nextRead      atomic.Pointer[sharedRead] // the read that runs now, or else the one that will run next
	exportMissing bool                       // see Config
}

// New returns an exporter. The configuration must pass [Config.Validate]. ready returns nil while the backend can
// execute requests, and must not block.
//
// The caller must run [Exporter.ReadBackend].
func New(cfg Config, ready func() error) *Exporter {
	e := &Exporter{ready: ready, selection: newSelection(cfg), exportMissing: cfg.ExportMissing}
	e.Groups = newGroupTable(cfg.Limit, e.selection.matches)
	e.nextRead.Store(newSharedRead())
	return e
}

// Limit returns [Config.Limit].
func (e *Exporter) Limit() int { return e.selection.limit }

// Matches reports whether a key matches [Config.Patterns].
func (e *Exporter) Matches(key string) bool { return e.selection.matches(key) }

// HasOmitted reports whether the limit keeps some matching semaphores out of the selection.
func (e *Exporter) HasOmitted() bool { return e.selection.hasOmitted.Load() }

// Replied counts the reply to a request. waited is 0 unless the request was queued. It does not block.
func (e *Exporter) Replied(request semaphore.Request, reply semaphore.Reply, waited time.Duration) {
	switch r := request.(type) {
	case semaphore.Acquire:
		e.selection.noteUse(r.Key)
		e.countAcquire(r.Key, reply.Err, waited)
	case semaphore.Renew:
		e.selection.noteUse(r.Key)
	}
}

// countAcquire records a wait or a QUEUEFULL error in the metrics of a semaphore, if the semaphore is selected.
func (e *Exporter) countAcquire(key string, err error, waited time.Duration) {
	// Most requests neither wait nor fail. They skip the lookup.
	if err == nil && waited == 0 {
		return
	}
	s := e.selection.find(key)
	if s == nil {
		return
	}

	if waited > 0 {
		s.waits.Observe(waited.Seconds())
		return
	}
	if errors.Is(err, &semaphore.Error{Code: semaphore.CodeQueueFull}) {
		s.queueFull.Add(1)
	}
}
