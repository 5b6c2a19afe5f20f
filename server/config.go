package server

import (
	"cmp"
	"fmt"
	"log/slog"
	"time"

	"github.com/semserver/semserver/internal/budget"
	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/semaphore"
)

// Config configures a Server. Start from [DefaultConfig]: the zero value is not valid.
type Config struct {
	// Limits are enforced and validated by the backend. The server only reports them in INFO.
	Limits semaphore.Limits
	command.Bounds
	// Templates give their settings to the semaphores that SEM.ACQUIRE creates. The first matching rule applies.
	// [Server.SetTemplates] replaces them.
	Templates []command.TemplateRule

	// Users controls authentication and permissions. If nil, every client may run every command.
	Users *Users
	// Protected rejects remote clients unless a password or a client certificate is required.
	Protected bool

	// MaxClients limits the number of connections.
	MaxClients int
	// MaxClientsPerAddress limits the connections from one remote IP address. Zero means no limit.
	MaxClientsPerAddress int
	// Buffers limits the memory of unread replies and unfinished requests. If nil, the server has a budget of its own,
	// with the default limit.
	Buffers *budget.Budget
	// IdleTimeout closes idle connections. A client that waits for a permit is not idle. Zero means no timeout.
	IdleTimeout time.Duration
	// HandshakeTimeout limits the TLS handshake, authentication, and the time to receive one command.
	// Zero means no timeout.
	HandshakeTimeout time.Duration
	// WriteTimeout limits one write to a client. Consecutive writes share a deadline, so a write may get only 7/8 of
	// this time. Zero means no timeout.
	WriteTimeout time.Duration

	// Members provides the nodes for SEM.NODE LIST and CLUSTER. It is nil if the backend has no nodes.
	Members Members
	// ClusterAdmin executes the other SEM.NODE subcommands. It requires Members.
	ClusterAdmin ClusterAdmin
	// Backups executes SEM.BACKUP and SEM.RESTORE. It is nil if the backend has no backups.
	Backups Backups
	// ClusterCommands presents Members as a Redis Cluster with one shard. It is off by default, because some
	// clients switch to cluster mode as soon as CLUSTER SLOTS succeeds.
	ClusterCommands bool

	// Version is reported by INFO.
	Version string
	// Report, if set, adds sections to INFO. It is called concurrently.
	Report func() []Section
	// CheckRequest, if set, returns an error for a request that the backend rejects whatever its state. A transaction
	// then fails while it is queued, and changes nothing. It is called concurrently and must not block.
	CheckRequest func(semaphore.Request) error
	// UsedMemory, if set, returns the bytes that count toward Limits.MaxMemory, for INFO. It is called concurrently.
	UsedMemory func() int64
	// Ready, if set, returns an error while the backend cannot execute requests. SEM.PING reports it, so that
	// clients can fail over. It is called concurrently and must not block.
	Ready func() error
	// Logger receives events that may need an operator's attention.
	Logger *slog.Logger
	// Metrics receives the server's counters. If nil, they only appear in INFO.
	Metrics *Metrics
	// Observer, if set, is told about every reply of the backend.
	Observer Observer
}

// DefaultConfig returns the configuration of a server that is started without flags.
func DefaultConfig() Config {
	return Config{
		Limits:           semaphore.DefaultLimits(),
		Bounds:           command.Bounds{MaxWait: time.Hour, MaxLease: 24 * time.Hour},
		Protected:        true,
		MaxClients:       20_000,
		HandshakeTimeout: 30 * time.Second,
		WriteTimeout:     30 * time.Second,
		Version:          "dev",
		Logger:           slog.Default(),
	}
}

// Validate returns an error for the first invalid setting. The error names the setting by its flag.
func (c Config) Validate() error {
	rangeChecks := []error{
		checkRange("--max-wait", c.MaxWait, 0, semaphore.MaxDuration),
		checkRange("--max-lease", c.MaxLease, time.Millisecond, semaphore.MaxDuration),
		checkRange("--max-clients", c.MaxClients, 1, 1<<30),
		checkRange("--max-clients-per-address", c.MaxClientsPerAddress, 0, c.MaxClients),
		checkRange("--idle-timeout", c.IdleTimeout, 0, semaphore.MaxDuration),
		checkRange("--handshake-timeout", c.HandshakeTimeout, 0, semaphore.MaxDuration),
		checkRange("--write-timeout", c.WriteTimeout, 0, semaphore.MaxDuration),
	}
	for _, err := range rangeChecks {
		if err != nil {
			return err
		}
	}

	if c.Limits.DefaultLease > c.MaxLease {
		return fmt.Errorf("--default-lease %v is longer than --max-lease %v", c.Limits.DefaultLease, c.MaxLease)
	}
	return c.CheckTemplates(c.Templates)
}

func checkRange[T cmp.Ordered](name string, value, low, high T) error {
	if value < low || value > high {
		return fmt.Errorf("%s must be between %v and %v, not %v", name, low, high, value)
	}
	return nil
}
