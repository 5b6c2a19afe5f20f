package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// Defaults for Config.
const (
	DefaultAddr         = "127.0.0.1:7360"
	DefaultRetryTimeout = 10 * time.Second
)

// Config configures a Client. The zero value takes the addresses and the login from the environment.
type Config struct {
	// Addrs lists the servers of one deployment. The default is $SEMSERVER_ADDR, or else DefaultAddr.
	// An element can be a comma-separated list. An address has one of these forms:
	//
	//	host, host:port, [::1]:port
	//	redis://[user:password@]host[:port], or rediss:// for TLS
	//	/path, unix:/path
	Addrs []string

	// The login for addresses that do not contain one. If all three fields are empty, they are read from
	// $SEMSERVER_USER, $SEMSERVER_PASSWORD and $SEMSERVER_PASSWORD_FILE.
	Username     string // empty for the default user
	Password     string
	PasswordFile string // a file whose first line is the password; read again for each connection

	// TLS, if not nil, enables TLS for all TCP addresses. The server name defaults to the address's host.
	TLS *tls.Config
	// CAFile is a PEM file with the CAs to trust, in place of TLS.RootCAs. Setting it enables TLS. The client reads the
	// file again for each connection. While the file is unreadable or invalid, the client keeps the previous CAs.
	CAFile string

	// Name identifies this client in lists of holders and waiters, unless a request has a Label.
	Name string

	// RetryTimeout is how long the client looks for a server before it declares an outage.
	// Zero means DefaultRetryTimeout. If it is negative, each server is tried once.
	RetryTimeout time.Duration

	// OnOutage, if set, is called when no server has been ready for a second and the client keeps
	// trying. It must be safe for concurrent use, and must not block or call the client.
	OnOutage func(err error)

	// Logger receives warnings about failing open and about permits that were never released.
	// The default is slog.Default().
	Logger *slog.Logger
}

// Client acquires permits and manages semaphores. It is safe for concurrent use. Most programs need
// only one, because all its requests share one connection.
//
// Any method that contacts a server can return an [*Error], [ErrUnavailable], [ErrRejected],
// [ErrClosed] or the cause of its context. Administrative changes can also return [ErrUncertain].
type Client struct {
	failover *failover
	waits    *waits
	failOpen *failOpen
	alarms   *alarmClock
	logger   *slog.Logger
	now      func() time.Duration // a monotonic clock that keeps running while the machine is suspended

	overruled sync.Map // the pairs of capacities that warnIfOverruled has logged

	ctx    context.Context // canceled by Close
	cancel context.CancelCauseFunc

	// pending counts the work for which Close keeps the connection open: calls of Acquire and Resume, their cleanup,
	// and the releases of ReleaseAsync.
	// Invariant: no call joins pending after ctx is canceled, so Close cannot miss one. Both steps happen under mu.
	mu      sync.Mutex
	pending sync.WaitGroup

	// renewers counts the permits whose renewer has not finished, whether it sleeps or runs.
	// Invariant: only a call that is counted in pending starts one. Close therefore waits for pending first.
	renewers sync.WaitGroup
}

// New returns a client, or ErrInvalid if config is invalid. The client connects on first use.
// The caller must close it.
func New(config Config) (*Client, error) { return newClient(config, uptime) }

func newClient(config Config, now func() time.Duration) (*Client, error) {
	servers, err := newServers(config)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	limit := retryLimit{
		now:      now,
		timeout:  cmp.Or(config.RetryTimeout, DefaultRetryTimeout),
		attempts: len(servers),
	}

	c := &Client{logger: cmp.Or(config.Logger, slog.Default()), now: now, alarms: newAlarmClock(now)}
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	c.failOpen = newFailOpen(c.logger)
	c.waits = newWaits(limit, c.failOpen)
	c.failover = startFailover(servers, limit, c.waits, config.OnOutage)
	return c, nil
}

// Ready returns nil if the client is connected to a server that passes its health checks. Otherwise it waits for such
// a connection, until ctx ends or an outage begins. It sends nothing on an existing connection, so a readiness probe
// can call it as often as it likes.
func (c *Client) Ready(ctx context.Context) error {
	_, err := c.failover.connection(ctx)
	if err == nil {
		return nil
	}

	state, _ := c.failover.current()
	if ctx.Err() != nil && state.failure != nil {
		return state.failure // more useful than a bare timeout
	}
	return err
}

// Close ends pending requests and disconnects. It first gives waiting requests up to a second to leave the queue.
// The releases of [Permit.ReleaseAsync] have the same second to finish.
//
// Close does not release permits, because their work may still be running. They are lost with the reason
// ErrClosed, and their leases expire. So do those of the releases that the client has kept; see [Permit.Release].
// Close is idempotent and always returns nil.
func (c *Client) Close() error {
	c.mu.Lock()
	c.cancel(ErrClosed)
	c.mu.Unlock()
	c.alarms.close() // wakes the renewers, which report their permits as lost

	// The canceled calls of Acquire still need the connection to leave their queues. If they take too long, the
	// timer disconnects, which makes their commands fail.
	timer := time.AfterFunc(cleanupTimeout, c.failover.close)
	c.pending.Wait()
	timer.Stop()

	c.failover.close()
	c.renewers.Wait()
	return nil
}

// beginPending adds the caller to c.pending, or returns ErrClosed.
func (c *Client) beginPending() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return ErrClosed
	}
	c.pending.Add(1)
	return nil
}
