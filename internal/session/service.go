package session

import (
	"context"
	"log/slog"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/internal/bufferlimit"
	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/internal/loglimit"
	"github.com/semserver/semserver/semaphore"
)

// Config configures a [Service].
type Config struct {
	command.Bounds
	// Limits are enforced and validated by the backend. The service derives each user's share of the waits from them.
	Limits semaphore.Limits
	// Templates give their settings to the semaphores that SEM.ACQUIRE creates. The first matching rule applies.
	// [Service.SetTemplates] replaces them.
	Templates []command.TemplateRule

	// Users controls authentication and permissions. If nil, every client may run every command.
	Users *Users
	// Protected rejects remote clients unless a password or a client certificate is required.
	Protected bool

	// Buffers limits the memory that clients occupy. If nil, there is a new limiter with the default limit.
	Buffers *bufferlimit.Limiter
	// CheckRequest, if set, returns an error for a request that the backend rejects whatever its state. A transaction
	// then fails while it is queued, and changes nothing. It is called concurrently and must not block.
	CheckRequest func(semaphore.Request) error

	// Logger receives events that may need an operator's attention.
	Logger *slog.Logger
	// Registerer, if set, receives the metrics.
	Registerer prometheus.Registerer
	// Observer, if set, is told about every reply of the backend.
	Observer Observer
}

// Service opens sessions on a backend. It is safe for concurrent use.
type Service struct {
	backend   semaphore.Backend
	commands  *command.Table
	cfg       Config // Users and Buffers are not nil
	templates command.Templates
	metrics   *metrics
	warnings  *loglimit.Limiter

	// waitsByUser maps the name of a user to an *atomic.Int64 that counts its open waits and unfetched results. It is kept
	// by name, so that it survives a reload of the users.
	waitsByUser sync.Map

	// Invariant: nothing is added to runs once running has ended. mu is held for both.
	mu      sync.Mutex
	running context.Context // ends with Stop
	stop    context.CancelFunc
	runs    sync.WaitGroup // counts the calls of Runner.Run
}

// NewService returns a service that accepts the given commands.
func NewService(backend semaphore.Backend, commands *command.Table, cfg Config) *Service {
	if cfg.Users == nil {
		cfg.Users = FixedUsers(acl.Passwords{})
	}
	if cfg.Buffers == nil {
		cfg.Buffers = bufferlimit.New(bufferlimit.DefaultLimit, cfg.Logger, nil)
	}

	s := &Service{
		backend:  backend,
		commands: commands,
		cfg:      cfg,
		metrics:  newMetrics(cfg.Registerer, commands),
		warnings: loglimit.New(cfg.Logger, loglimit.Interval),
	}
	s.running, s.stop = context.WithCancel(context.Background())
	s.SetTemplates(cfg.Templates)
	return s
}

// Users returns [Config.Users], or its default.
func (s *Service) Users() *Users { return s.cfg.Users }

// Buffers returns [Config.Buffers], or its default.
func (s *Service) Buffers() *bufferlimit.Limiter { return s.cfg.Buffers }

// SetTemplates replaces [Config.Templates] for the requests that arrive from now on. Existing semaphores keep their
// settings. The rules must pass [command.Bounds.CheckTemplates].
func (s *Service) SetTemplates(rules []command.TemplateRule) { s.templates.Set(rules) }

// Stop begins a shutdown. From now on, runners fail with SHUTDOWN, and so does every wait whose session looks at it. The
// Redis port must therefore wake its connections.
func (s *Service) Stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stop()
}

// Wait blocks until no runner uses the backend. Call it after Stop.
func (s *Service) Wait() { s.runs.Wait() }

func (s *Service) stopping() bool { return s.running.Err() != nil }

// beginRun adds one to s.runs, unless the service is stopping.
func (s *Service) beginRun() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping() {
		return false
	}
	s.runs.Add(1)
	return true
}
