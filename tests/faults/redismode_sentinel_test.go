package faults

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/redismode"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// missingMinReplicas is part of the warning about a master that accepts writes without its replicas.
const missingMinReplicas = "set min-replicas-to-write"

// The script is for raw clients, and for servers that do not wait for replicas.
func TestRedisModeDocumentedFailoverLosesNothing(t *testing.T) {
	t.Parallel()
	s := redisd.RunSentinels(t, "--min-replicas-to-write", "1")
	old := s.Servers[0]
	for _, sentinel := range s.Watchers {
		// With the default periods, the Sentinels would take 10 to 20 s to demote the old master.
		sentinel.MustDo(t, "SENTINEL", "DEBUG", "INFO-PERIOD", 500, "PUBLISH-PERIOD", 500)
	}
	servers := redismode.StartServers(t, 2, s.URL(), "--redis-ignore-replicas")
	c := servers[0].Dial()
	held := c.Acquire("other", "CAPACITY", 1, "LEASE", forever)
	l := redismode.StartLoad(t, servers, redismode.LoadConfig{Capacity: 3, Clients: 12, Retry: true})
	l.AwaitGrants(100)

	runDocumentedFailover(t, "MASTER="+old.URL(), "SENTINEL="+s.Watchers[0].URL(), "NAME="+redisd.Master, "REPLICAS=2")

	l.AwaitGrants(100)
	l.Stop()
	master, err := s.Leader()
	noError(t, err)
	if master == old {
		t.Fatal("the master has not changed")
	}
	redismode.AwaitPermits(t, master, l.Capacity, 0)
	c.Want(1, "SEM.CHECK", "other", held.Holder, held.Token)
	resptest.NewClient(t, old.Addr).Want("[min-replicas-to-write 1]", "CONFIG", "GET", "min-replicas-to-write")
	for _, server := range servers {
		wantWriteLosses(t, server, 0)
	}
}

// runDocumentedFailover runs examples/redis/failover.sh with the given environment variables.
func runDocumentedFailover(t *testing.T, variables ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*testutil.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "../../examples/redis/failover.sh")
	cmd.Env = append(os.Environ(), variables...)
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("the script failed: %v\n%s", err, output)
	}
}

func TestRedisModeOldSideOfPartitionStopsRenewing(t *testing.T) {
	t.Parallel()
	s := redisd.RunSentinels(t)
	p := newPartition(t, s)
	minority := p.startInMinority(s.URL(), "--redis-ignore-replicas")
	for _, node := range s.Servers {
		setUser(t, node, "majority", "on", ">secret", "~*", "&*", "+@all")
	}
	majority := testserver.StartRedisMode(t, strings.Replace(s.URL(), "://", "://majority:secret@", 1))
	a := minority.Dial()
	b := majority.Dial()
	a.Want("OK", "SEM.CREATE", "k", 1)
	awaitReplication(t, s.Servers[0], 2)
	wantLogged(t, minority, missingMinReplicas)

	// The replicas miss this grant, and so does the other server, which would restore it. So both sides grant the only permit.
	cutReplication(t, p.master)
	setUser(t, p.master, "majority", "-@all", "resetchannels")
	a.Acquire("k", "HOLDER", "a", "LEASE", forever)
	p.cutEverything()
	noError(t, s.Moved(s.Servers[0]))
	testutil.Await(t, func() error {
		_, err := resptest.AsGrant(b.MustDo("SEM.ACQUIRE", "k", "HOLDER", "b", "LEASE", forever))
		return err
	})

	awaitNotReady(a, "it reaches only 1 of 3 Sentinels")
	wantError(a, "CLUSTERDOWN", "SEM.RENEW", "k", "a")
	b.Want(forever, "SEM.RENEW", "k", "b")

	p.heal()
	wantLogged(t, minority, lostWrites)
	awaitReady(a)
	if got := retry(a, "SEM.RENEW", "k", "a"); got != int64(0) {
		t.Errorf("renewal of the lost grant: got %v, want 0", got)
	}
	wantLogged(t, minority, `Redis has made later grants without it; stop its holder","semaphore":"k","holder":"a"`)
	b.Want(forever, "SEM.RENEW", "k", "b")
	wantWriteLosses(t, majority, 0)
}

// partition separates the master and the first Sentinel from the other nodes. It uses ACLs in place of a firewall:
// the minority connects as the user "minority", the majority as "default", and each side denies the other's user.
type partition struct {
	t        *testing.T
	master   *redisd.Server
	sentinel *redisd.Server   // the one on the master's side
	majority []*redisd.Server // the replicas and the other Sentinels
}

func newPartition(t *testing.T, s *redisd.Sentinels) *partition {
	t.Helper()
	for _, node := range slices.Concat(s.Servers, s.Watchers) {
		node.MustDo(t, "ACL", "SETUSER", "minority", "on", ">secret", "~*", "&*", "+@all")
	}

	sentinel := s.Watchers[0]
	sentinel.MustDo(t, "SENTINEL", "CONFIG", "SET", "sentinel-user", "minority")
	sentinel.MustDo(t, "SENTINEL", "CONFIG", "SET", "sentinel-pass", "secret")
	sentinel.MustDo(t, "SENTINEL", "SET", redisd.Master, "auth-user", "minority", "auth-pass", "secret")
	return &partition{t: t, master: s.Servers[0], sentinel: sentinel, majority: slices.Concat(s.Servers[1:], s.Watchers[1:])}
}

// startInMinority starts a server on the side of the old master.
func (p *partition) startInMinority(url string, flags ...string) *testserver.Node {
	file := filepath.Join(p.t.TempDir(), "password")
	noError(p.t, os.WriteFile(file, []byte("secret\n"), 0o600))
	url = strings.Replace(url, "://", "://minority@", 1)
	flags = append(flags, "--hold", shortHold, "--redis-password-file", file,
		"--redis-sentinel-username", "minority", "--redis-sentinel-password-file", file)
	return testserver.StartRedisMode(p.t, url, flags...)
}

func (p *partition) cutEverything() {
	p.setRules("-@all", "resetchannels", "+acl") // the test itself needs ACL to heal the partition
}

func (p *partition) heal() {
	p.setRules("+@all", "&*")
}

// setRules applies ACL rules to the user of the other side, on every node.
func (p *partition) setRules(rules ...any) {
	for _, node := range p.majority {
		setUser(p.t, node, "minority", rules...)
	}
	setUser(p.t, p.master, "default", rules...)
	setUser(p.t, p.sentinel, "default", rules...)
}

// setUser applies ACL rules to a user. It retries, because a Sentinel disconnects all clients of a node that it
// reconfigures.
func setUser(t *testing.T, node *redisd.Server, user string, rules ...any) {
	t.Helper()
	testutil.Await(t, func() error {
		_, err := node.Do(append([]any{"ACL", "SETUSER", user}, rules...)...)
		return err
	})
}

// Sentinels that are down cannot have replaced a master that still has all its replicas.
func TestRedisModeMasterWithAllReplicasNeedsNoSentinels(t *testing.T) {
	t.Parallel()
	s := redisd.RunSentinels(t)
	s.Servers[0].MustDo(t, "ACL", "SETUSER", "nowait", "on", ">secret", "~*", "&*", "+@all", "-wait")
	waiting := testserver.StartRedisMode(t, s.URL())
	ignoring := testserver.StartRedisMode(t, s.URL(), "--redis-ignore-replicas")
	refused := testserver.StartRedisMode(t, strings.Replace(s.URL(), "://", "://nowait:secret@", 1))
	servers := testserver.Nodes{waiting, ignoring, refused}

	s.Watchers[1].Kill()
	s.Watchers[2].Kill()
	testutil.Until(t, "the last Sentinel misses the others", func() bool {
		_, err := s.Watchers[0].Do("SENTINEL", "CKQUORUM", redisd.Master)
		return err != nil
	})

	// A Sentinel counts as reached for 1.5 seconds, and each server checks once a second.
	time.Sleep(3 * time.Second)
	for _, server := range servers {
		c := server.Dial()
		awaitReady(c)
		c.Acquire("k", "CAPACITY", len(servers))
	}
	awaitReplicasInSync(2, waiting)
	awaitReplicasInSync(0, ignoring, refused)
	wantLogged(t, refused, "Redis refuses WAIT")

	s.Servers[2].Kill()
	for _, server := range servers {
		awaitNotReady(server.Dial(), "no Sentinel confirms it")
	}
}

// The majority may have replaced the master. Just after a restart, a Sentinel claims to reach its peers all the same.
func TestRedisModeRestartedSentinelInMinorityConfirmsNoMaster(t *testing.T) {
	t.Parallel()
	s := redisd.RunSentinels(t)
	s.KeepMaster(t)
	c := testserver.StartRedisMode(t, s.URL(), "--hold", shortHold).Dial()
	for _, node := range slices.Concat(s.Servers[1:], s.Watchers[1:]) {
		node.Kill()
	}
	awaitNotReady(c, "it reaches only 1 of 3 Sentinels")

	noError(t, s.Watchers[0].Restart())
	wantError(c, "CLUSTERDOWN", "SEM.ACQUIRE", "k", "CAPACITY", 1)

	noError(t, s.Watchers[1].Start())
	awaitReady(c)
	c.Acquire("k", "CAPACITY", 1)
}

// The machine of the master and of one Sentinel boots after a failover, and its network comes late. Until then, that
// Sentinel names the old master, and at first claims to reach its peers.
func TestRedisModeRebootedSentinelLeadsToNoSecondGrant(t *testing.T) {
	t.Parallel()
	s := redisd.RunSentinels(t)
	old := s.Servers[0]
	local := &redisd.Sentinels{Watchers: s.Watchers[:1]}
	peers := s.Watchers[1:]

	local.Watchers[0].Kill()
	old.Kill()
	for _, peer := range peers {
		view := &redisd.Sentinels{Servers: s.Servers, Watchers: []*redisd.Server{peer}}
		noError(t, view.Moved(old))
	}
	for _, peer := range peers {
		// The pause below must not cause another failover.
		peer.MustDo(t, "SENTINEL", "SET", redisd.Master, "down-after-milliseconds", time.Hour.Milliseconds())
	}
	elsewhere := testserver.StartRedisMode(t, s.URL())
	awaitReplicasInSync(1, elsewhere)
	elsewhere.Dial().Acquire("k", "CAPACITY", 1, "HOLDER", "a", "LEASE", forever)

	// The server starts first, and waits for no roll call, so that it cannot miss the Sentinel's first seconds.
	server := testserver.Config{Redis: local.URL()}.New(t)
	server.Launch("--hold", shortHold, "--redis-no-restore")
	testutil.Await(t, func() error {
		_, err := server.Query("INFO")
		return err
	})
	c := server.Dial()

	for _, peer := range peers {
		noError(t, peer.Pause())
	}
	noError(t, old.Start())
	noError(t, local.Watchers[0].Start())
	acquire := []any{"SEM.ACQUIRE", "k", "CAPACITY", 1, "HOLDER", "b"}
	if got := c.MustDo(acquire...); !redismode.Unavailable(got) {
		t.Fatalf("second acquire of the held lock: got %v, want CLUSTERDOWN", got)
	}

	for _, peer := range peers {
		noError(t, peer.Resume())
	}
	if got := retry(c, acquire...); got != nil {
		t.Errorf("second acquire of the held lock, once the network is up: got %v, want no grant", got)
	}
}

// A Sentinel that is gone for good still counts for the majority, until the others are reset.
func TestRedisModeWarnsOfDeadSentinel(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	s := redisd.RunSentinels(t)
	s.KeepMaster(t)
	server := testserver.StartRedisMode(t, s.URL())

	dead := s.Watchers[2]
	dead.Kill()
	for _, sentinel := range s.Watchers[:2] {
		server.AwaitLog(fmt.Sprintf(`"sentinel":%q,"peers":%q`, sentinel.Addr, dead.Addr))
	}
	server.AwaitLog("SENTINEL RESET " + redisd.Master)
	awaitReady(server.Dial())
}

// awaitHealthCheck waits until the only server of r has begun and finished a health check. That server must be idle,
// because its calls raise the watermark too.
func awaitHealthCheck(t *testing.T, r *redisd.Server) {
	t.Helper()
	before := r.Calls("incrby")
	testutil.Until(t, "two health checks have begun", func() bool { return r.Calls("incrby") >= before+2 })
}

// A replica that is stopped keeps its connection, like one behind a partition.
func TestRedisModeMinReplicasStopsRenewalsWithoutSentinels(t *testing.T) {
	t.Parallel()
	master := redisd.Run(t, "--min-replicas-to-write", "1", "--min-replicas-max-lag", "2", "--repl-diskless-sync-delay", "0")
	host, port, _ := strings.Cut(master.Addr, ":")
	replica := redisd.Run(t, "--replicaof", host, port)
	s := testserver.StartRedisMode(t, master.URL(), "--hold", shortHold)
	c := s.Dial()
	retry(c, "SEM.ACQUIRE", "k", "CAPACITY", 1, "HOLDER", "a", "LEASE", forever)

	noError(t, replica.Pause())
	awaitNotReady(c, "NOREPLICAS")
	wantError(c, "CLUSTERDOWN", "SEM.RENEW", "k", "a")

	noError(t, replica.Resume())
	if got := retry(c, "SEM.RENEW", "k", "a"); got != int64(forever) {
		t.Errorf("renewal after the partition: got %v, want %d", got, forever)
	}
	if strings.Contains(s.Log(), missingMinReplicas) {
		t.Error("the server warns although min-replicas-to-write is set")
	}
}
