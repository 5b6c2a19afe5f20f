package conn

import (
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func sentinelURL(addrs ...string) string {
	return "redis-sentinel://" + strings.Join(addrs, ",") + "/" + redisd.Master
}

func leader(t *testing.T, s *redisd.Sentinels) *redisd.Server {
	t.Helper()
	server, err := s.Leader()
	must(t, err)
	return server
}

func owner(t *testing.T, cluster *redisd.Cluster, key string) *redisd.Server {
	t.Helper()
	server, err := cluster.Owner(key)
	must(t, err)
	return server
}

// awaitMaster waits until calls for key go to s.
func awaitMaster(t *testing.T, c *Client, key string, s *redisd.Server) {
	t.Helper()
	id := s.Field("run_id")
	testutil.Until(t, "calls go to "+s.Addr, func() bool {
		info := wrapped(key, "INFO")
		return run(c, info) == nil && serverInfo(info.reply).get("run_id") == id && run(c, incr(key)) == nil
	})
}

var crashes = map[string]func(*redisd.Server){
	"killed": (*redisd.Server).Kill,
	"paused": func(s *redisd.Server) { s.Pause() },
}

func TestSentinelFailover(t *testing.T) {
	t.Parallel()
	for name, crash := range crashes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := redisd.RunSentinels(t)
			var in inbox
			c := open(t, sentinelURL(s.Addrs()...), shortTimeout, in.subscribe)
			load := startLoad(t, c, "n")
			old := leader(t, s)
			crash(old)
			must(t, s.Moved(old))
			s.KeepMaster(t)
			awaitMaster(t, c, "n", leader(t, s))
			load.awaitProgress()
			in.awaitMessage(t, leader(t, s))
		})
	}
}

// The old master stays up and no connection to it fails, so only another Sentinel can report the change.
func TestFailedSentinelIsReplaced(t *testing.T) {
	t.Parallel()
	for name, crash := range crashes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, next := redisd.RunSentinels(t), redisd.Run(t)
			c := open(t, sentinelURL(s.Watchers[0].Addr), shortTimeout)
			crash(s.Watchers[0])
			host, port, _ := strings.Cut(next.Addr, ":")
			for _, sentinel := range s.Watchers[1:] {
				do(t, sentinel, "SENTINEL", "REMOVE", redisd.Master)
				do(t, sentinel, "SENTINEL", "MONITOR", redisd.Master, host, port, 2)
			}
			awaitMaster(t, c, "n", next)
		})
	}
}

func TestStartWithoutReplicasNeedsMostSentinels(t *testing.T) {
	t.Parallel()
	s := redisd.RunSentinels(t)
	s.KeepMaster(t) // a busy machine must not cause a failover
	first := s.Watchers[0]
	second := s.Watchers[1]
	third := s.Watchers[2]
	c := open(t, sentinelURL(first.Addr), func(o *Options) { o.Timeout = testutil.Timeout })

	// Only the test uses these lists of Sentinels. With a start in the future, a slow machine cannot use up the time limit.
	future := time.Now().Add(time.Hour)
	starting := func(at time.Time) *sentinels {
		return &sentinels{client: c, hook: c.sentinels.hook, addrs: s.Addrs(), startedAt: at}
	}
	awaitPassedCheck := func(known *sentinels) {
		t.Helper()
		testutil.Await(t, func() error { return known.checkMaster(known.masterAddr(), 0, 0) })
	}
	wasReady := starting(future)
	awaitPassedCheck(wasReady)

	// The second Sentinel still talks to its peers, but no longer tells a client who the master is.
	second.MustDo(t, "ACL", "SETUSER", "default", "-sentinel|get-master-addr-by-name")
	wantOutcome(t, starting(future).confirmByMajority(), "ok", "")

	// The third is outdated.
	host, port, _ := strings.Cut(redisd.Run(t).Addr, ":")
	third.MustDo(t, "SENTINEL", "REMOVE", redisd.Master)
	third.MustDo(t, "SENTINEL", "MONITOR", redisd.Master, host, port, 2)
	wantOutcome(t, starting(future).confirmByMajority(), "unavailable", "only 1 of 3 Sentinel addresses name it")

	// The rule does not apply to a Client that has been ready, and ends at the time limit.
	awaitPassedCheck(wasReady)
	wantOutcome(t, starting(time.Now().Add(-2*replicaPatience)).confirmByMajority(), "ok", "")
	start := time.Now()
	awaitPassedCheck(starting(time.Time{}))
	if took := time.Since(start); took < 2*replicaPatience {
		t.Errorf("a start with one of three Sentinels took %v, want at least %v", took, 2*replicaPatience)
	}

	// One Sentinel that is outdated or silent does not delay a start.
	second.MustDo(t, "ACL", "SETUSER", "default", "+@all")
	wantOutcome(t, starting(future).confirmByMajority(), "ok", "")
	must(t, third.Pause())
	start = time.Now()
	wantOutcome(t, starting(future).confirmByMajority(), "ok", "")
	if took := time.Since(start); took >= c.opts.Timeout {
		t.Errorf("the check took %v, want it not to wait for the silent Sentinel", took)
	}
}

// These connections are in no pool of go-redis, like one that it is dialing at the moment of a failover.
func TestNewMasterEndsConnectionsToOldMaster(t *testing.T) {
	t.Parallel()
	old, c := openServer(t)
	hook := &sentinelHook{opts: &redis.FailoverOptions{}}
	dial := func(s *redisd.Server) net.Conn {
		conn, err := hook.DialHook(c.dial)(t.Context(), "tcp", s.Addr)
		must(t, err)
		return conn
	}
	ping := func(conn net.Conn) error {
		_, err := conn.Write([]byte("PING\r\n"))
		return err
	}

	first := dial(old)
	must(t, ping(dial(old)))
	must(t, ping(first))

	must(t, ping(dial(redisd.Run(t))))
	if err := ping(first); !errors.Is(err, net.ErrClosed) {
		t.Errorf("write to the old master: got %v, want %v", err, net.ErrClosed)
	}
}

func TestSentinelConfiguration(t *testing.T) {
	t.Parallel()
	s := redisd.RunSentinels(t)
	sentinel, master := s.Watchers[0], leader(t, s)
	s.Watchers[1].Kill()
	s.Watchers[2].Kill()
	url := sentinelURL(sentinel.Addr)

	_, err := Open(t.Context(), options(t, "redis://"+sentinel.Addr))
	wantOutcome(t, err, "rejected", "use redis-sentinel://")
	_, err = Open(t.Context(), options(t, sentinelURL(master.Addr)))
	wantOutcome(t, err, "rejected", "unknown command")
	wantOutcome(t, readiness(t, options(t, url+"-typo")), "unavailable", "unknown master")

	_, err = Open(t.Context(), options(t, sentinelURL("nobody:wrong@"+sentinel.Addr)))
	if !contains(err, "WRONGPASS") || errors.Is(err, ErrSentinel) {
		t.Errorf("wrong password for the master: got %v, want WRONGPASS without ErrSentinel", err)
	}
	do(t, sentinel, "ACL", "SETUSER", "app", "on", ">one", "&*", "+client|setname", "+subscribe", "+ping",
		"+sentinel|get-master-addr-by-name", "+sentinel|sentinels")
	opts := options(t, url)
	opts.SentinelUsername, opts.SentinelPasswordFile = "app", tempFile(t, "wrong")
	_, err = Open(t.Context(), opts)
	if !contains(err, "WRONGPASS") || !errors.Is(err, ErrSentinel) {
		t.Errorf("wrong password for the Sentinel: got %v, want WRONGPASS with ErrSentinel", err)
	}

	writeFile(t, opts.SentinelPasswordFile, "one")
	c := open(t, url, func(o *Options) { *o = opts })
	do(t, sentinel, "ACL", "SETUSER", "app", "resetpass", ">two")
	do(t, sentinel, "CLIENT", "KILL", "USER", "app")
	do(t, master, "CLIENT", "KILL", "TYPE", "normal")
	awaitNotReady(t, c, "WRONGPASS")
	writeFile(t, opts.SentinelPasswordFile, "two")
	awaitReady(t, c)
}

// The keys "a", "b" and "c" belong to three different masters.
func TestClusterResharding(t *testing.T) {
	t.Parallel()
	cluster := redisd.RunCluster(t)
	_, err := Open(t.Context(), options(t, "redis://"+cluster.Addrs()[0]))
	wantOutcome(t, err, "rejected", "use redis-cluster://")

	for _, s := range cluster.Servers {
		addUser(t, s, "+cluster|slots")
	}
	c := open(t, "redis-cluster://app:secret@"+cluster.Addrs()[0])
	for _, key := range []string{"a", "b", "c"} {
		must(t, c.Redis().Incr(t.Context(), "{"+key+"}plain").Err())
		load := startLoad(t, c, key)
		slot, err := cluster.Slot(key)
		must(t, err)
		to := cluster.Servers[(slices.Index(cluster.Servers, owner(t, cluster, key))+1)%3]
		must(t, cluster.Reshard(slot, to))
		load.awaitProgress()
		load.stop()
		wantCount(t, to, key, load.ok.Load(), 0)
	}
}

func TestClusterFailover(t *testing.T) {
	t.Parallel()
	for name, crash := range crashes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := redisd.RunCluster(t)
			old := owner(t, cluster, "a")
			var in inbox
			c := open(t, "redis-cluster://"+old.Addr, shortTimeout, in.subscribe)
			replica, err := cluster.Replica(old)
			must(t, err)
			load := startLoad(t, c, "a")
			crash(old)
			do(t, replica, "CLUSTER", "FAILOVER", "TAKEOVER")
			awaitMaster(t, c, "a", replica)
			load.awaitProgress()
			awaitReady(t, c)
			in.awaitMessage(t, replica)
		})
	}
}

func TestHangingMasterDoesNotDelayOthers(t *testing.T) {
	t.Parallel()
	cluster := redisd.RunCluster(t)
	c := open(t, "redis-cluster://"+cluster.Addrs()[0])
	do(t, owner(t, cluster, "a"), "CLIENT", "PAUSE", 3_600_000)
	for range 2 * maxSenders {
		other := wrapped("b", "ECHO", "PONG")
		c.Submit(incr("a"), other)
		must(t, <-other.done)
	}
	closePromptly(t, c)
}
