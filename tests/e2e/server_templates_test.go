package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// oneGrantADay is a configuration under which the second grant of a semaphore shows that its rate is missing.
const oneGrantADay = `
semaphores:
  - match: llm-*
    capacity: 5
    rate: 1/24h
`

// wantOneGrant lets an application that asks for a capacity of 100 use a semaphore first, from many goroutines.
func wantOneGrant(t *testing.T, c *client.Client, name string, capacity int64) {
	t.Helper()
	var granted atomic.Int64
	var wg sync.WaitGroup
	for range 20 {
		wg.Go(func() {
			if _, err := c.Acquire(t.Context(), name, client.Capacity(100), client.Wait(0)); err == nil {
				granted.Add(1)
			}
		})
	}
	wg.Wait()

	info, err := c.Info(t.Context(), name)
	noError(t, err)
	if granted.Load() != 1 || info.Capacity != capacity {
		t.Fatalf("%s: got %d grants and capacity %d, want 1 and %d", name, granted.Load(), info.Capacity, capacity)
	}
}

func TestServerTemplateAppliesFromTheFirstGrant(t *testing.T) {
	t.Parallel()
	for mode, start := range map[string]func(t *testing.T, flag string) *testserver.Node{
		"cluster": func(t *testing.T, flag string) *testserver.Node { return testserver.Start(t, flag) },
		"redis": func(t *testing.T, flag string) *testserver.Node {
			return testserver.StartRedisMode(t, redisd.Run(t).URL(), flag)
		},
	} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			path := tempFile(t, oneGrantADay)
			n := start(t, "--config="+path)
			c := newClient(t, client.Config{Addrs: []string{n.Addr}})
			wantOneGrant(t, c, "llm-a", 5)
			wantTemplateWithoutTheLibrary(t, n)

			writeFile(t, path, oneGrantADay+"    rat: 2/1s\n")
			n.Signal(syscall.SIGHUP)
			n.AwaitLog("line 6: unknown key")
			wantOneGrant(t, c, "llm-b", 5)

			// A new template changes only the semaphores that are created afterwards.
			writeFile(t, path, strings.Replace(oneGrantADay, "capacity: 5", "capacity: 7", 1))
			n.Signal(syscall.SIGHUP)
			n.AwaitLog("configuration reloaded")
			if err := n.Dial().CheckUsage("llm-a", 1, 4, 0); err != nil {
				t.Error(err)
			}
			_, err := c.Delete(t.Context(), "llm-a", true)
			noError(t, err)
			wantOneGrant(t, c, "llm-a", 7)

			noError(t, c.Create(t.Context(), "llm-explicit", 2, client.CreateOptions{}))
			n.Dial().Acquire("llm-explicit")
			n.Dial().Acquire("llm-explicit") // SEM.CREATE has taken no rate from the template
		})
	}
}

// wantTemplateWithoutTheLibrary uses semaphores first in a transaction, with ASYNC, and through HTTP.
func wantTemplateWithoutTheLibrary(t *testing.T, n *testserver.Node) {
	t.Helper()
	raw := n.Dial()
	raw.Want("OK", "MULTI")
	raw.Want("QUEUED", "SEM.ACQUIRE", "llm-multi", "CAPACITY", 100)
	raw.Want("QUEUED", "SEM.ACQUIRE", "llm-multi", "CAPACITY", 100)
	raw.MustDo("EXEC")
	noError(t, raw.CheckUsage("llm-multi", 1, 4, 0))

	raw.MustDo("SEM.ACQUIRE", "llm-async", "CAPACITY", 100, "WAIT", 600_000, "ASYNC", "1") // WAITING if Redis is slow
	raw.Want("WAITING 600000", "SEM.ACQUIRE", "llm-async", "CAPACITY", 100, "WAIT", 600_000, "ASYNC", "2")
	noError(t, raw.CheckUsage("llm-async", 1, 4, 1))

	for range 2 {
		url := "http://" + n.HTTP + "/v1/semaphores/llm-http/acquire"
		response, err := http.Post(url, "application/json", strings.NewReader(`{"capacity": 100}`))
		noError(t, err)
		noError(t, response.Body.Close())
	}
	noError(t, raw.CheckUsage("llm-http", 1, 4, 0))
}

func TestServerTemplateWithIdleMakesRoomForNewLocks(t *testing.T) {
	t.Parallel()
	config := "--config=" + tempFile(t, "semaphores: [{match: 'order:*', idle: 100ms}]")
	for mode, n := range map[string]*testserver.Node{
		"cluster": testserver.Start(t, config, "--max-semaphores=2"),
		"redis":   testserver.StartRedisMode(t, redisd.Run(t).URL(), config, "--max-semaphores=2", "--reconcile-every=100ms"),
	} {
		c := n.Dial()
		for i := range 3 {
			names := []string{fmt.Sprint("order:a", i), fmt.Sprint("order:b", i)}
			for _, name := range names {
				testutil.Until(t, mode+" mode has room for "+name, func() bool {
					reply := c.MustDo("SEM.ACQUIRE", name, "CAPACITY", 1, "HOLDER", "a")
					return !resptest.IsError(reply, "ERR")
				})
			}
			if got := fmt.Sprint(c.MustDo("SEM.ACQUIRE", "order:c", "CAPACITY", 1)); !strings.Contains(got, "a template with idle") {
				t.Errorf("%s mode at --max-semaphores: got %s, want an error that names the cure", mode, got)
			}
			for _, name := range names {
				c.MustDo("SEM.RELEASE", name, "a")
			}
		}
	}
}

func TestSemctlChangesCreateFromATemplate(t *testing.T) {
	t.Parallel()
	const config = "semaphores:\n  - {match: 'export:*', capacity: 5, max-waiters: 7}\n  - {match: 'open:*', max-waiters: 7}\n"
	const users = "user default on nopass ~* +@all\nuser tuner on >secret ~* +@all -sem.acquire\n"
	flags := []string{"--config", tempFile(t, config), "--acl-file", tempFile(t, users)}
	for mode, n := range map[string]*testserver.Node{
		"cluster": testserver.Start(t, flags...),
		"redis":   testserver.StartRedisMode(t, redisd.Run(t).URL(), flags...),
	} {
		t.Log(mode)
		s := &jobServer{Node: n, t: t}
		s.run("semctl resize export:acme 20", "", 0, "export:acme: created from template")
		s.run("semctl resize export:acme --reset", "", 0, "capacity 5, max-waiters 7")
		s.run("semctl pause export:globex 1h", "", 0, "export:globex: created from template")
		s.run("semctl resize open:acme 3", "", 0, "capacity 3, max-waiters 7")
		if mode == "cluster" {
			s.run("semctl group export:initech batch --limit 1", "", 0, "export:initech: created from template")
		}

		for _, line := range []string{
			"semctl resize export:new --reset",
			"semctl pause export:new 0",
			"semctl resize 'export:*' 20",
			"semctl pause 'export:[ab]' 1h",
			"semctl pause open:new 1h",
			"env SEMSERVER_USER=tuner SEMSERVER_PASSWORD=secret semctl resize export:new 20",
		} {
			s.run(line, "", 1, "NOSEM")
		}
		c := n.Dial()
		c.MustSend("SEM.RESIZE", "export:new", 20, "IFREVISION", 1)
		c.WantError("NOSEM")
	}
}

func TestServerTakesNoCapacityFromAUserWhoMayNotCreate(t *testing.T) {
	t.Parallel()
	const users = "user default on nopass ~* +@all\nuser app on >secret ~* +sem.acquire\n"
	config := tempFile(t, "semaphores: []\n")
	n := testserver.Start(t, "--acl-file", tempFile(t, users), "--config", config)
	owner := n.Dial()
	app := n.Dial()
	app.Want("OK", "AUTH", "app", "secret")

	owner.Acquire("s", "HOLDER", "owner", "CAPACITY", 3)
	owner.MustDo("SEM.RELEASE", "s", "owner")
	app.MustSend("SEM.ACQUIRE", "s", "CAPACITY", 1)
	app.WantError("NOPERM")
	noError(t, owner.CheckUsage("s", 0, 3, 0))

	// A template's capacity lets the user send CAPACITY. But this semaphore is older, so its capacity is still the clients'.
	writeFile(t, config, "semaphores:\n  - {match: s, capacity: 5}\n")
	n.Signal(syscall.SIGHUP)
	n.AwaitLog("configuration reloaded")
	app.Acquire("s", "CAPACITY", 100)
	noError(t, owner.CheckUsage("s", 1, 2, 0))
	app.Acquire("s", "CAPACITY", 1)
	noError(t, owner.CheckUsage("s", 2, 1, 0))
}

func TestServerAppliesItsOwnTemplatesUnderAnyLeader(t *testing.T) {
	t.Parallel()
	cluster := testserver.Config{}.NewCluster(t, 3)
	for _, n := range cluster.Nodes {
		text := strings.Replace(oneGrantADay, "capacity: 5", fmt.Sprint("capacity: ", n.Number), 1)
		n.Flags = append(n.Flags, "--config", tempFile(t, text))
	}
	cluster.Start()

	clients := map[*testserver.Node]*client.Client{}
	for _, n := range cluster.Nodes {
		clients[n] = newClient(t, client.Config{Addrs: []string{n.Addr}, RetryTimeout: testutil.Timeout})
	}
	useEachNode := func(round string) {
		cluster.Leader()
		for _, n := range cluster.Running() {
			n.AwaitReady()
			name := fmt.Sprint("llm-", round, n.Number)
			wantOneGrant(t, clients[n], name, int64(n.Number))
		}
	}

	useEachNode("first")
	leader := cluster.Leader()
	leader.Kill()
	useEachNode("failover")
	leader.Start()
	useEachNode("restart")
}
