package conn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// How often the topology is refreshed while nothing fails.
const (
	sentinelInterval = time.Second
	clusterInterval  = 10 * time.Second
)

func (c *Client) openStandalone() {
	rdb := redis.NewClient(c.redisOptions().Simple())
	rdb.AddHook(handshakeHook{})
	c.rdb, c.fallback = rdb, c.addMaster(rdb)
}

func (c *Client) openSentinel() {
	opts := c.redisOptions().Failover()
	opts.MasterName, opts.SentinelUsername = c.opts.Target.Master, c.opts.SentinelUsername
	// The lookup counts as part of the dial, and go-redis tries a hanging Sentinel three times.
	opts.DialTimeout = 5 * c.opts.Timeout
	rdb := redis.NewFailoverClient(opts)
	hook := &sentinelHook{opts: opts, passwordFile: c.opts.SentinelPasswordFile}
	rdb.AddHook(hook)
	c.rdb, c.fallback = rdb, c.addMaster(rdb)

	// go-redis listens to one Sentinel and replaces it only when it dials, so it would miss a failover
	// after that Sentinel died. A dial on an invalid network does the lookup without connecting.
	dial := hook.DialHook(rdb.Options().Dialer)
	c.wg.Go(func() {
		for sleep(c.ctx, sentinelInterval, nil) {
			_, _ = dial(c.ctx, "none", "")
		}
	})
}

// sentinelHook wraps the failover client's dialer, which asks the Sentinels for the master's address.
type sentinelHook struct {
	handshakeHook
	passwordFile string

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

func (c *Client) openCluster() {
	opts := c.redisOptions().Cluster()
	opts.DisableRoutingPolicies = true // they need the COMMAND command
	cluster := redis.NewClusterClient(opts)
	cluster.OnNewNode(func(node *redis.Client) { node.AddHook(handshakeHook{}) })
	c.rdb, c.fallback = cluster, c.newMaster(nil)

	refresh := func() bool {
		err := c.refreshMasters(cluster)
		c.fallback.setStatus(status{err: cmp.Or(err, unavailable("the key's slot has no known master"))})
		return err == nil
	}
	c.wg.Go(func() { poll(c.ctx, clusterInterval, c.refresh, refresh) })
}

// refreshMasters reloads the slot map, adds new masters and stops those that have lost their slots.
func (c *Client) refreshMasters(cluster *redis.ClusterClient) error {
	var current sync.Map
	err := cluster.ForEachMaster(c.ctx, func(_ context.Context, node *redis.Client) error {
		current.Store(c.addMaster(node), true)
		return nil
	})
	if isReply(err, "ERR This instance has cluster support disabled") {
		return &RejectedError{Reply: "the server is not a Redis Cluster node; use redis:// or redis-sentinel://"}
	}
	if err != nil {
		return fmt.Errorf("read the slot map: %w", notSent(err))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for node, m := range c.masters {
		if _, ok := current.Load(m); !ok {
			delete(c.masters, node)
			m.stop()
		}
	}
	if len(c.masters) == 0 {
		return unavailable("the Redis Cluster has no slots assigned")
	}
	return nil
}

// addMaster returns the master for rdb. If it is new, addMaster starts its health checks.
func (c *Client) addMaster(rdb *redis.Client) *master {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.masters[rdb] == nil {
		m := c.newMaster(rdb)
		c.masters[rdb] = m
		c.wg.Go(func() { poll(m.ctx, healthInterval, m.recheck, m.checkHealth) })
	}
	return c.masters[rdb]
}

// routeLocked returns the master that owns the call's key.
func (c *Client) routeLocked(call Call) *master {
	// MasterForKey does no I/O once a slot map is loaded.
	if cluster, ok := c.rdb.(*redis.ClusterClient); ok && len(c.masters) > 0 {
		if node, err := cluster.MasterForKey(c.ctx, call.Key()); err == nil && c.masters[node] != nil {
			return c.masters[node]
		}
		notify(c.refresh)
	}
	return c.fallback
}
