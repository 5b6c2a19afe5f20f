package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Defaults for Config.
const (
	DefaultAddr         = "127.0.0.1:" + defaultPort
	DefaultRetryTimeout = 10 * time.Second

	defaultPort = "7360"
)

// Config configures a Client. The zero value connects to DefaultAddr.
type Config struct {
	// Addrs lists the servers of one deployment, in any form that ParseAddr accepts.
	Addrs    []string
	Username string // empty for the default user
	Password string
	TLS      *tls.Config // nil disables TLS
	// Name identifies this client in lists of holders and waiters, unless a request has a Label.
	Name string
	// RetryTimeout is how long a request is retried while no server is available.
	// Zero means DefaultRetryTimeout. If it is negative, each server is tried once.
	RetryTimeout time.Duration
	// MaxConns limits the concurrent commands per server. Each waiting Acquire uses one more
	// connection. Zero means 10 per CPU.
	MaxConns int
	// OnOutage, if set, is called once per outage, when a request has been retried for a second.
	// It runs on the goroutine of that request and must not block.
	OnOutage func(err error)
}

// Client acquires permits and manages semaphores. It is safe for concurrent use;
// most programs need only one.
//
// Any method that contacts a server can return an [*Error], [ErrUnavailable], [ErrRejected],
// [ErrClosed] or the cause of its context. Administrative changes can also return [ErrUncertain].
type Client struct {
	config   Config
	servers  []*server
	current  atomic.Int64         // index of the server in use
	inOutage atomic.Bool          // OnOutage was called, and no server has been healthy since
	now      func() time.Duration // monotonic, and keeps running during suspend

	mu         sync.Mutex      // orders spawn and Close
	ctx        context.Context // canceled by Close
	cancel     context.CancelCauseFunc
	goroutines sync.WaitGroup
}

// New validates config and returns a client. The client connects on first use.
func New(config Config) (*Client, error) {
	if config.Username != "" && config.Password == "" {
		return nil, errors.New("a username requires a password")
	}
	if config.MaxConns < 0 {
		return nil, errors.New("MaxConns must not be negative")
	}
	if len(config.Addrs) == 0 {
		config.Addrs = []string{DefaultAddr}
	}
	config.RetryTimeout = cmp.Or(config.RetryTimeout, DefaultRetryTimeout)
	config.MaxConns = cmp.Or(config.MaxConns, 10*runtime.GOMAXPROCS(0))
	c := &Client{config: config, now: uptime}
	for _, addr := range config.Addrs {
		addr, err := ParseAddr(addr)
		if err != nil {
			return nil, err
		}
		c.servers = append(c.servers, newServer(addr, config))
	}
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	return c, nil
}

// ParseAddr normalizes "host", "host:port", "/path" or "unix:/path" to host:port or the path of a
// Unix socket. The default port is 7360.
func ParseAddr(addr string) (string, error) {
	addr = strings.TrimSpace(addr)
	if path := strings.TrimPrefix(addr, "unix:"); strings.HasPrefix(path, "/") {
		return path, nil
	}
	if _, err := strconv.ParseUint(addr, 10, 16); err == nil {
		return "", fmt.Errorf("address %q has no host; did you mean 127.0.0.1:%[1]s?", addr)
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		host, port = strings.Trim(addr, "[]"), defaultPort
	}
	badHost := host == "" || strings.ContainsAny(host, "/ ") || err != nil && strings.Contains(host, ":") && net.ParseIP(host) == nil
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 || badHost {
		return "", fmt.Errorf("invalid address %q (examples: sem1, 10.0.0.1:7360, /run/semserver.sock)", addr)
	}
	return net.JoinHostPort(host, port), nil
}

// Close aborts pending requests and closes all connections. It does not release permits, because
// their work may still be running: it cancels their contexts with ErrClosed and lets their leases
// expire. Close is idempotent and always returns nil.
func (c *Client) Close() error {
	c.mu.Lock()
	c.cancel(ErrClosed)
	c.mu.Unlock()
	for _, s := range c.servers {
		s.close()
	}
	c.goroutines.Wait()
	return nil
}

// spawn runs f in a goroutine that Close waits for. It returns false if the client is closed.
func (c *Client) spawn(f func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return false
	}
	c.goroutines.Go(f)
	return true
}

// sleep waits for d. It returns an error if ctx ends or the client is closed first.
func (c *Client) sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-c.ctx.Done():
		return ErrClosed
	}
}
