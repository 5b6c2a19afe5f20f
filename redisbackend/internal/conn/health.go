package conn

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	healthInterval  = time.Second
	minMajorVersion = 7 // introduced functions
)

var errReplica = unavailable("the server is a replica")

// status is the result of a health check.
type status struct {
	err       error     // ErrUnavailable or a RejectedError; if it is set, the other fields are zero
	version   string    // redis_version in INFO
	redisTime time.Time // the reply to TIME
	localTime time.Time // when that reply arrived
}

// now estimates the master's clock in Unix milliseconds.
func (s *status) now() int64 { return s.redisTime.Add(time.Since(s.localTime)).UnixMilli() }

func (m *master) setStatus(s status) {
	m.status.Store(&s)
	m.checkedOnce.Do(func() { close(m.checked) })
	m.client.logReadiness()
}

// awaitFirstCheck waits until the master has a status, and reports a misconfiguration.
func (m *master) awaitFirstCheck(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil // not ready yet
	case <-m.checked:
	}
	if err := m.status.Load().err; isMisconfiguration(err) {
		return err
	}
	return nil
}

// checkHealth updates the master's status and reports whether it is usable.
func (m *master) checkHealth() bool {
	s, err := m.probe()
	if isReply(err, functionNotFound) {
		s, err = m.loadLibraryAndProbe()
	}
	if err == nil {
		m.setStatus(s)
		return true
	}

	m.setStatus(status{err: notSent(err)})
	notify(m.client.refresh)
	// Managed services fail over by pointing the address at the new master, which only a new connection reaches.
	// Sentinels and a Cluster announce the new master instead.
	if errors.Is(err, errReplica) && m.client.opts.Target.Mode == Standalone {
		m.client.disconnect()
	}
	return false
}

func (m *master) loadLibraryAndProbe() (status, error) {
	// REPLACE, because another client may load it first.
	if err := m.rdb.FunctionLoadReplace(m.ctx, m.client.opts.Library).Err(); err != nil {
		return status{}, fmt.Errorf("load the function library: %w", notSent(err))
	}
	return m.probe()
}

// probe sends INFO, Options.Check and TIME in one round trip.
func (m *master) probe() (status, error) {
	opts := &m.client.opts
	pipe := m.rdb.Pipeline()
	infoCmd := pipe.Info(m.ctx)
	if opts.Check != nil {
		pipe.Do(m.ctx, opts.Check...)
	}
	timeCmd := pipe.Time(m.ctx)
	cmds, _ := pipe.Exec(m.ctx) // each command has its own error
	arrived := time.Now()

	// INFO comes first, because it explains why the other commands fail on the wrong kind of server.
	if err := infoCmd.Err(); err != nil {
		return status{}, err
	}
	info := serverInfo(infoCmd.Val())
	if err := info.validate(opts.Target.Mode); err != nil {
		return status{}, err
	}
	for _, cmd := range cmds {
		if err := cmd.Err(); err != nil && !errors.Is(err, redis.Nil) {
			return status{}, err
		}
	}

	policy := info.get("maxmemory_policy")
	if policy != "noeviction" && info.get("maxmemory") != "0" {
		m.client.warnEviction.Do(func() {
			opts.Logger.Warn("Redis may evict keys when it is full; set maxmemory-policy noeviction", "maxmemory_policy", policy)
		})
	}
	return status{version: info.get("redis_version"), redisTime: timeCmd.Val(), localTime: arrived}, nil
}

// serverInfo is a reply to INFO.
type serverInfo string

func (i serverInfo) get(field string) string {
	_, rest, _ := strings.Cut(string(i), "\n"+field+":")
	value, _, _ := strings.Cut(rest, "\r")
	return value
}

// validate reports why the server cannot be used as a master.
func (i serverInfo) validate(mode Mode) error {
	version := i.get("redis_version")
	major, _ := strconv.Atoi(strings.Split(version, ".")[0])
	switch {
	case i.get("redis_mode") == "sentinel", i.get("server_mode") == "sentinel": // the latter on Valkey
		return &RejectedError{Reply: "the server is a Sentinel; use redis-sentinel://"}
	case major < minMajorVersion:
		return &RejectedError{Reply: fmt.Sprintf("Redis version %q is too old; %d.0 or later is required", version, minMajorVersion)}
	case i.get("cluster_enabled") == "1" && mode != Cluster:
		return &RejectedError{Reply: "the server is a Redis Cluster node; use redis-cluster://"}
	case i.get("loading") == "1":
		return unavailable("the server is loading its data")
	case i.get("role") != "master":
		return errReplica
	}
	return nil
}
