package server

import (
	"cmp"
	"fmt"
	"log/slog"
	"time"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/internal/session"
	"github.com/semserver/semserver/semaphore"
)

// Config configures a Server. Start from [DefaultConfig]: the zero value is not valid.
type Config struct {
	// Config has the settings that the HTTP port shares.
	session.Config

	// MaxClients limits the number of connections.
	MaxClients int
	// HandshakeTimeout limits the TLS handshake, authentication, and the time to receive one command.
	// Zero means no timeout.
	HandshakeTimeout time.Duration
	// WriteTimeout limits one write to a client. Consecutive writes share a deadline, so a write may get only 7/8 of
	// this time. Zero means no timeout.
	WriteTimeout time.Duration

	// ClusterAdmin executes SEM.NODE. It is nil if the backend has no nodes.
	ClusterAdmin ClusterAdmin
	// Backups executes SEM.BACKUP and SEM.RESTORE. It is nil if the backend has no backups.
	Backups Backups

	// Version is reported by INFO.
	Version string
	// Report, if set, adds sections to INFO. It is called concurrently.
	Report func() []Section
	// UsedMemory, if set, returns the bytes that count toward Limits.MaxMemory, for INFO. It is called concurrently.
	UsedMemory func() int64
	// Ready, if set, returns an error while the backend cannot execute requests. SEM.PING reports it, so that
	// clients can fail over. It is called concurrently and must not block.
	Ready func() error
}

// DefaultConfig returns the configuration of a server that is started without flags.
func DefaultConfig() Config {
	return Config{
		Config: session.Config{
			Bounds:    command.Bounds{MaxWait: time.Hour, MaxLease: command.DefaultMaxLease},
			Limits:    semaphore.DefaultLimits(),
			Protected: true,
			Logger:    slog.Default(),
		},
		MaxClients:       20_000,
		HandshakeTimeout: 30 * time.Second,
		WriteTimeout:     30 * time.Second,
		Version:          "dev",
	}
}

// Validate returns an error for the first invalid setting. The error names the setting by its flag.
func (c Config) Validate() error {
	err := cmp.Or(
		checkRange("--max-wait", c.MaxWait, 0, semaphore.MaxDuration),
		checkRange("--max-lease", c.MaxLease, time.Millisecond, semaphore.MaxDuration),
		checkRange("--max-clients", c.MaxClients, 1, 1<<30),
	)
	if err != nil {
		return err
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
