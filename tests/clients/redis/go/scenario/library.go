package scenario

import (
	"context"
	"crypto/tls"
)

// Grant is a decoded SEM.ACQUIRE reply.
type Grant struct {
	Token, Slot, Lease int64
}

// Options override the library's defaults.
type Options struct {
	Addr           string
	RESP2          bool
	User, Password string
	TLS            *tls.Config
}

// Client wraps the library's client and the functions of its example.
type Client interface {
	// Do returns the reply as the library decodes it, nil for null.
	Do(ctx context.Context, words ...any) (any, error)
	Pipeline(ctx context.Context, commands [][]any) ([]any, error)
	Transaction(ctx context.Context, commands [][]any) ([]any, error)
	// Acquire returns nil if no permit is free.
	Acquire(ctx context.Context, key, holder string) (*Grant, error)
	// AcquireWaiting takes a wait in milliseconds, and returns nil on timeout.
	AcquireWaiting(ctx context.Context, key, holder string, wait int64) (*Grant, error)
	Renew(ctx context.Context, key, holder string, token int64) (int64, error)
	Release(ctx context.Context, key, holder string, token int64) (int64, error)
	Close()
}

// Library describes a third-party Redis client.
type Library struct {
	Open func(Options) (Client, error)
	// Refused reports whether err is an error reply with the given prefix.
	Refused func(err error, prefix string) bool
	// Blocking tests a long wait, using the two named semaphores.
	Blocking func(c Client, one, other string) string
	// Notes to print for these steps.
	Pipeline, Transaction, Errors string
}
