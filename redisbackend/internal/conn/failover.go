package conn

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/internal/wakeup"
)

// lookupInterval is how often go-redis is made to ask for the master's address.
const lookupInterval = time.Second

func (c *Client) openSentinel() {
	opts := c.redisOptions().Failover()
	opts.MasterName = c.opts.Target.Master
	opts.SentinelUsername = c.opts.SentinelUsername
	// The lookup counts as part of the dial, and go-redis tries a hanging Sentinel three times.
	opts.DialTimeout = 5 * c.opts.Timeout
	rdb := redis.NewFailoverClient(opts)
	hook := &sentinelHook{opts: opts, passwordFile: c.opts.SentinelPasswordFile}
	rdb.AddHook(hook)
	c.rdb = rdb
	c.sentinels = &sentinels{client: c, hook: hook, addrs: slices.Clone(c.opts.Target.Addrs)}
	c.fallback = c.addMaster(rdb)

	// go-redis listens to one Sentinel and replaces it only when it dials, so it would miss a failover
	// after that Sentinel died. Looking up the master regularly prevents that.
	dial := hook.DialHook(rdb.Options().Dialer)
	c.wg.Go(func() {
		for wakeup.Sleep(c.ctx, lookupInterval, nil) {
			_, _ = dial(c.ctx, lookupOnly, "") // the health check reports errors
		}
	})
}

// sentinelHook wraps the failover client's dialer, which asks the Sentinels for the master's address.
type sentinelHook struct {
	handshakeHook
	passwordFile string
	masterAddr   atomic.Value // a string: where all open connections to a master lead

	mu   sync.RWMutex // guards opts.SentinelPassword, which go-redis reads while it dials
	opts *redis.FailoverOptions
}

func (h *sentinelHook) DialHook(next redis.DialHook) redis.DialHook {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := h.dial(ctx, next, network, addr)
		if errors.Is(err, redis.Nil) {
			err = fmt.Errorf("unknown master %q", h.opts.MasterName)
		}
		if err != nil {
			conn = failedConn{fmt.Errorf("%w: %w", ErrSentinel, notSent(err))}
		}
		if s, connected := conn.(*socket); connected {
			// go-redis closes its connections to a replaced master, but misses one that it is still dialing. Calls would
			// keep using that one, while the Sentinels confirm the new address.
			previous, known := h.masterAddr.Swap(s.addr).(string)
			if known && previous != s.addr {
				s.client.disconnect(previous)
			}
		}
		return conn, nil
	}
}

// dial calls next with the current password. go-redis has no credentials provider for Sentinels.
func (h *sentinelHook) dial(ctx context.Context, next redis.DialHook, network, addr string) (net.Conn, error) {
	password, err := readPassword(h.passwordFile)
	if err != nil {
		return nil, err
	}
	if h.mu.TryLock() { // do not wait for a slow dial; a later one picks up the password
		h.opts.SentinelPassword = password
		h.mu.Unlock()
	}
	h.mu.RLock()
	defer h.mu.RUnlock()
	return next(ctx, network, addr)
}
