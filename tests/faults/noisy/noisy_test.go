//go:build noisy

package noisy

import (
	"cmp"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

const (
	// These limits tell a stalled server from a busy one. Both times include waiting for a core, which the attackers use
	// too. On two cores, a correct server reaches 530 ms for a renewal and 55 ms for a call. One that expires 100,000
	// leases in a single call to Redis takes 2 s or more for both.
	//
	// TestWorkPerCallIsBounded finds smaller regressions of a call, because it counts work instead of time.
	maxRenewal   = time.Second
	maxRedisCall = 150 * time.Millisecond

	maxResident = 512 << 20

	// The servers get the defaults that they would choose in a container with a limit of maxResident.
	maxMemory       = maxResident / 4
	softMemoryLimit = maxResident / 5 * 4
)

func TestClusterMode(t *testing.T) {
	t.Setenv("SEMSERVER_MAX_MEMORY", strconv.Itoa(maxMemory))
	t.Setenv("GOMEMLIMIT", strconv.Itoa(softMemoryLimit))

	size := int(testutil.EnvUint(t, "SEMSERVER_NOISY_NODES", 1))
	for _, a := range attacks {
		if a.redisOnly {
			continue
		}
		t.Run(a.name, func(t *testing.T) {
			size := size
			if a.peerPort {
				size = max(size, 3)
				a.flags = append(a.flags, "--cluster-secret-file", secretFile(t))
			}
			cluster := testserver.Config{Flags: a.flags, NoRace: true}.NewCluster(t, size)
			ports := map[*testserver.Node]tlsPorts{}
			for _, node := range cluster.Nodes {
				ports[node] = launch(t, a, node)
			}
			cluster.Start()

			node := cluster.Leader()
			if size > 1 {
				node = cluster.Followers()[0]
			}

			runBesideNeighbor(t, a, target{node: node, ports: ports[node]})

			for _, node := range cluster.Nodes {
				checkMemory(t, node)
			}
		})
	}
}

func secretFile(t *testing.T) string {
	path := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(path, []byte("0123456789abcdef0123456789abcdef"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestRedisMode(t *testing.T) {
	t.Setenv("SEMSERVER_MAX_MEMORY", strconv.Itoa(maxMemory))
	t.Setenv("GOMEMLIMIT", strconv.Itoa(softMemoryLimit))

	for _, a := range attacks {
		if a.clusterOnly {
			continue
		}
		t.Run(a.name, func(t *testing.T) {
			redis := redisd.Run(t, "--slowlog-log-slower-than", "1000", "--slowlog-max-len", "100000")
			node := testserver.Config{Flags: a.flags, NoRace: true, Redis: redis.URL()}.New(t)
			ports := launch(t, a, node)
			node.AwaitReady()

			runBesideNeighbor(t, a, target{node: node, redis: redis, ports: ports})

			checkMemory(t, node)
			checkTime(t, "slowest call in Redis", slowestCall(t, redis), maxRedisCall)
		})
	}
}

// launch starts a server for an attack, and does not wait until it is ready.
func launch(t *testing.T, a attack, node *testserver.Node) tlsPorts {
	var ports tlsPorts
	if a.tls {
		ports = tlsPorts{redis: testserver.FreeAddr(t), https: testserver.FreeAddr(t)}
		files := testutil.NewAuthority(t).Issue(t, "localhost")
		node.Flags = append(node.Flags, "--tls-listen", ports.redis, "--https", ports.https,
			"--tls-cert", files.Certificate, "--tls-key", files.Key)
	}

	node.Launch()
	if parent := os.Getenv("SEMSERVER_NOISY_CGROUP"); parent != "" {
		confine(t, node, parent)
	}
	return ports
}

// confine moves a server to a new memory cgroup below parent, where the kernel kills it if it needs more than maxResident.
func confine(t *testing.T, node *testserver.Node, parent string) {
	group, err := os.MkdirTemp(parent, "semserver-noisy-") //nolint:usetesting // the directory is the cgroup
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		node.Kill() // only an empty cgroup can be removed
		if err := os.Remove(group); err != nil {
			t.Error(err)
		}
	})

	write := func(file string, value int) {
		if err := os.WriteFile(filepath.Join(group, file), []byte(strconv.Itoa(value)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	limit := "memory.max"
	if _, err := os.Stat(filepath.Join(group, limit)); err != nil {
		limit = "memory.limit_in_bytes" // cgroup v1
	}
	write(limit, maxResident)
	write("cgroup.procs", node.Pid())
}

// runBesideNeighbor runs an attack, including its setup, while a neighbor renews a permit.
func runBesideNeighbor(t *testing.T, a attack, victim target) {
	duration, err := time.ParseDuration(cmp.Or(os.Getenv("SEMSERVER_NOISY_TIME"), "10s"))
	if err != nil {
		t.Fatalf("SEMSERVER_NOISY_TIME: %v", err)
	}
	stopNeighbor := startNeighbor(t, victim.node)

	outcomes := a.run(victim, duration)
	// The server still has work to do after the attackers have disconnected.
	time.Sleep(duration / 5)

	checkTime(t, "slowest renewal", stopNeighbor(), maxRenewal)
	t.Logf("the attacker got: %v", outcomes)
	if outcomes[a.want] == 0 {
		t.Errorf("the attack never got the outcome %q, so it may have missed its target", a.want)
	}
	if outcomes["ERR"] > 0 && a.want != "ERR" {
		t.Error("the attack sent an invalid command")
	}
}

// checkTime reports a duration. It enforces the limit only on an idle machine.
func checkTime(t *testing.T, what string, got, limit time.Duration) {
	t.Helper()
	t.Logf("%s: %v", what, got.Round(time.Millisecond))
	if got > limit && os.Getenv("SEMSERVER_NOISY_IDLE") == "yes" {
		t.Errorf("%s exceeds %v", what, limit)
	}
}

func checkMemory(t *testing.T, node *testserver.Node) {
	t.Helper()
	peak, err := node.PeakResident()
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("peak memory: %d MiB", peak>>20)
	if peak > maxResident {
		t.Errorf("peak memory exceeds %d MiB", maxResident>>20)
	}
}

// slowestCall returns the longest duration in Redis's SLOWLOG.
func slowestCall(t *testing.T, redis *redisd.Server) time.Duration {
	t.Helper()
	log, err := redis.Do("SLOWLOG", "GET", -1)
	if err != nil {
		t.Fatal(err)
	}
	var slowest time.Duration
	for _, entry := range log.([]any) {
		microseconds := entry.([]any)[2].(int64)
		slowest = max(slowest, time.Duration(microseconds)*time.Microsecond)
	}
	return slowest
}
