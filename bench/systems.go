package main

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
)

// The names of the systems. The templates of the page select figures by them.
const (
	oneNode             = "semserver, one node"
	threeNodes          = "semserver, three nodes"
	viaFollower         = "semserver, three nodes, via a follower"
	redisModeFsync      = "semserver, Redis mode, fsync"
	redisModeInMemory   = "semserver, Redis mode, in memory"
	recipeFsync         = "Redis recipe, fsync"
	recipeInMemory      = "Redis recipe, in memory"
	redissonFsync       = "Redisson, fsync"
	redissonInMemory    = "Redisson, in memory"
	zooKeeperOneNode    = "ZooKeeper and Curator, one node"
	zooKeeperThreeNodes = "ZooKeeper and Curator, three nodes"
	etcdThreeNodes      = "etcd lock, three nodes"
	otherOneNode        = "other binary, one node"
	otherThreeNodes     = "other binary, three nodes"
)

// server is a running system that speaks the Redis protocol.
type server interface {
	address() string
	// pid returns the process whose CPU time counts.
	pid() int
	// isRedis reports whether the clients must use the recipe instead of semserver's commands.
	isRedis() bool
}

// start starts the system with this name. ZooKeeper and etcd have their own functions.
// The flags are for semserver in cluster mode.
func (b *bench) start(system string, flags ...string) server {
	switch system {
	case oneNode:
		return b.startSemserver(flags...)
	case threeNodes:
		return endpoint{b.startCluster(3, flags...).Leader()}
	case viaFollower:
		return endpoint{b.startCluster(3, flags...).Followers()[0]}
	case redisModeFsync:
		return b.startRedisMode(redisd.Durable()...)
	case redisModeInMemory:
		return b.startRedisMode()
	case recipeFsync, redissonFsync:
		return b.startRedis(redisd.Durable()...)
	case recipeInMemory, redissonInMemory:
		return b.startRedis()
	case otherOneNode:
		return endpoint{testserver.Config{Binary: b.against, Flags: flags}.Start(b.t)}
	case otherThreeNodes:
		return endpoint{testserver.Config{Binary: b.against, Flags: flags}.StartCluster(b.t, 3).Leader()}
	default:
		panic("cannot start " + system)
	}
}

// inTurns calls turn once per round for each system. Every other round reverses the order, so that no system always
// follows the same one.
//
// The servers that a turn starts stop at its end. So the heartbeats, snapshots and log rewrites of one system do not
// take processor time or disk time from another.
func (b *bench) inTurns(ctx context.Context, systems []string, turn func(system string) error) error {
	order := slices.Clone(systems)
	for round := range b.rounds {
		for _, system := range order {
			if err := ctx.Err(); err != nil {
				return err
			}
			b.progress("%s, round %d of %d: %s", b.result.Name, round+1, b.rounds, system)
			if err := b.withOwnServers(func() error { return turn(system) }); err != nil {
				return fmt.Errorf("%s: %w", system, err)
			}
		}
		slices.Reverse(order)
	}
	return nil
}

// withOwnServers calls f, and then stops the servers that f has started.
func (b *bench) withOwnServers(f func() error) error {
	outer := b.t
	defer func() { b.t = outer }()
	return testserver.Run(b.dir, func(t testing.TB) error {
		b.t = t
		return f()
	})
}

// leadIn returns how long a load runs before its measurement begins.
func (b *bench) leadIn() time.Duration { return b.duration / 5 }

// sleep returns early, with an error, if ctx ends.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// semserver is a single node, with a connection for setting it up.
type semserver struct {
	endpoint
	conn *resptest.Conn
}

func (b *bench) startSemserver(flags ...string) *semserver {
	n := testserver.Config{Binary: b.binary, Flags: flags}.Start(b.t)
	return &semserver{endpoint: endpoint{n}, conn: n.Dial().Conn}
}

func (b *bench) startCluster(size int, flags ...string) *testserver.Cluster {
	return testserver.Config{Binary: b.binary, Flags: flags}.StartCluster(b.t, size)
}

// endpoint is the semserver node that the clients connect to.
type endpoint struct{ node *testserver.Node }

func (e endpoint) address() string { return e.node.Addr }
func (e endpoint) pid() int        { return e.node.Pid() }
func (e endpoint) isRedis() bool   { return false }

// redisServer is a running redis-server.
type redisServer struct{ *redisd.Server }

func (b *bench) startRedis(flags ...string) redisServer {
	r := redisd.Run(b.t, flags...)
	b.result.Versions["Redis"] = r.Field("redis_version")
	return redisServer{r}
}

func (r redisServer) address() string { return r.Addr }
func (r redisServer) pid() int        { return r.Pid() }
func (r redisServer) isRedis() bool   { return true }

// redisModeServer is a semserver with its Redis.
type redisModeServer struct {
	semserver
	redis redisServer
}

func (b *bench) startRedisMode(redisFlags ...string) *redisModeServer {
	r := b.startRedis(redisFlags...)
	n := testserver.Config{Binary: b.binary, Redis: r.URL()}.Start(b.t)
	return &redisModeServer{semserver: semserver{endpoint: endpoint{n}, conn: n.Dial().Conn}, redis: r}
}

// pid returns the process ID of Redis and not of semserver. Redis is the bottleneck, and other applications share it.
func (s *redisModeServer) pid() int { return s.redis.pid() }
