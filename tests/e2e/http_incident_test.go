package e2e

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/testserver"
)

func TestHTTPFollowerReportsDeadNodesAndALostQuorum(t *testing.T) {
	t.Parallel()
	cluster := testserver.StartCluster(t, 3)
	survivor := cluster.Followers()[0]
	c := newAPIClient(t, survivor)
	c.await("/nodes", `"quorum":true(.*"reachable":true,"version":"[^"]+","uptime_ms":\d+,"lag":\d+){3}`)

	cluster.Nodes.Without(survivor)[0].Kill()
	c.await("/health", `"ready":true,"quorum":true,"voters":3,"reachable_voters":2`)
	c.want("GET /nodes", 200, `"reachable":false,"version":"[^"]+","uptime_ms":null,"lag":null`)

	cluster.Nodes.Without(survivor)[1].Kill()
	c.await("/health", `"ready":false,"reason":"[^"]*1 of 3[^"]*","quorum":false,"voters":3,"reachable_voters":1`)
	c.want("GET /nodes", 200, `"quorum":false(.*"lag":null){3}`)
}

func TestHTTPSearchFindsEachMatchOnceInFewRequests(t *testing.T) {
	t.Parallel()
	const holders = 15_000
	n := testserver.Config{NoRace: true}.Start(t) // the race detector would slow the setup down tenfold
	conn := n.Dial()
	conn.MustDo("SEM.CREATE", "s", holders)

	// The matches are few and far apart, and then more in a row than fit into a response.
	var want []string
	for first := 0; first < holders; first += 500 {
		for i := first; i < first+500; i++ {
			group := "hay"
			if i%5000 == 4999 || i/300 == 40 {
				group = "needle"
				want = append(want, fmt.Sprint(i))
			}
			conn.MustSend("SEM.ACQUIRE", "s", "HOLDER", i, "GROUP", group, "PERSIST")
		}
		for range 500 {
			conn.MustReceive()
		}
	}

	c := newAPIClient(t, n)
	var got []string
	requests := 0
	for cursor := "0"; cursor != ""; requests++ {
		var page struct {
			Holders    []struct{ Holder string }
			NextCursor string `json:"next_cursor"`
		}
		c.get("/semaphores/s/holders?match=*eed*&count=200&cursor="+cursor, &page)
		if len(page.Holders) > 200 {
			t.Errorf("got %d rows, want at most 200", len(page.Holders))
		}
		for _, row := range page.Holders {
			got = append(got, row.Holder)
		}
		cursor = page.NextCursor
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if requests < 2 || requests > 10 {
		t.Errorf("the search took %d requests, want 2 to 10", requests)
	}
}

func TestHTTPEveryNodeKnowsTheSameEvents(t *testing.T) {
	t.Parallel()
	cluster := testserver.StartCluster(t, 3, "--history-interval", "1s")
	cluster.Nodes[0].Dial().MustDo("SEM.CREATE", "s", 2)
	cluster.Nodes[1].Dial().MustDo("SEM.RESIZE", "s", 3, "MAXHOLD", 3_600_000)
	conn := cluster.Nodes[2].Dial()
	conn.MustDo("SEM.GROUP", "s", "acme", "LIMIT", 1)
	conn.Acquire("s", "HOLDER", "stuck", "LABEL", "nightly", "GROUP", "acme")
	conn.MustDo("SEM.RELEASE", "s", "stuck", "FORCE")
	conn.MustDo("SEM.PAUSE", "s", 600_000, "GROUP", "acme")
	conn.Acquire("s", "HOLDER", "crashed", "LEASE", 1)

	const events = `"events":\[` +
		`.*"created","user":"default","changes":\[\{"setting":"capacity","from":-1,"to":2\}\]` +
		`.*"resized".*"capacity","from":2,"to":3.*"max_hold_ms","from":-1,"to":3600000` +
		`.*"group_changed","user":"default","group":"acme".*"limit","from":-1,"to":1` +
		`.*"released","user":"default","group":"acme","holder":"stuck","label":"nightly"` +
		`.*"paused","user":"default","group":"acme","paused_ms":600000` +
		`.*"expired","holder":"crashed".*"all_events":true`
	var first string
	for _, n := range cluster.Nodes {
		c := newAPIClient(t, n)
		c.await("/semaphores/s/history", `"recording":"on".*`+events)
		got := c.want("GET /semaphores/s/history", 200, events)[0]
		first = cmp.Or(first, got)
		if got != first {
			t.Errorf("node %v has %s, but another has %s", n, got, first)
		}
	}

	// The history outlives both the semaphore and the quorum.
	conn.MustDo("SEM.DELETE", "s")
	c := newAPIClient(t, cluster.Nodes[0])
	c.await("/semaphores/s/history", `"deleted"`)
	cluster.Nodes[1:].Kill()
	c.want("GET /semaphores/s/history", 200, `"capacity":3,.*"deleted","user":"default"`)
}

func TestHTTPSamplingWritesNothingToTheLog(t *testing.T) {
	t.Parallel()
	n := testserver.Start(t, "--history-interval", "1s")
	n.Dial().MustDo("SEM.CREATE", "s", 2)
	before := n.MustRaft().Last

	newAPIClient(t, n).await("/semaphores/s/history", `"grants_per_second":0`)
	if after := n.MustRaft().Last; after != before {
		t.Errorf("the log has grown from %d to %d entries", before, after)
	}
}

func TestHTTPRedisModeRecordsEachOwnChangeWithoutSamples(t *testing.T) {
	t.Parallel()
	n := testserver.StartRedisMode(t, redisd.Run(t).URL(), "--history-interval", "1h")
	conn := n.Dial()
	conn.MustDo("SEM.CREATE", "s", 2)
	conn.MustDo("SEM.RESIZE", "s", 0, "MAXHOLD", 3_600_000)
	conn.MustDo("SEM.PAUSE", "s", 600_000)
	conn.MustDo("SEM.PAUSE", "s", 0)
	conn.MustDo("SEM.DELETE", "s")

	newAPIClient(t, n).want("GET /semaphores/s/history", 200,
		`"created","user":"default","changes":\[\{"setting":"capacity","from":-1,"to":2\}\]`+
			`.*"resized","user":"default".*"capacity","from":2,"to":0.*"max_hold_ms","from":-1,"to":3600000`+
			`.*"paused","user":"default","paused_ms":600000.*"paused","user":"default","paused_ms":0.*"deleted","user":"default"`)
}

func TestHTTPRedisModeShowsWhatAnotherServerHasDone(t *testing.T) {
	t.Parallel()
	redis := redisd.Run(t)
	// Without samples and walks, this server cannot be the one that finds the expired lease.
	n := testserver.StartRedisMode(t, redis.URL(), "--history-interval", "1h", "--reconcile-every", "1h")
	c := newAPIClient(t, n)
	other := testserver.StartRedisMode(t, redis.URL()).Dial()
	other.MustDo("SEM.CREATE", "s", 2)
	other.MustDo("SEM.RESIZE", "s", 3)
	c.await("/semaphores/s/history", `"resized","user":"default","changes":\[\{"setting":"capacity","from":2,"to":3`)
	other.Acquire("s", "HOLDER", "crashed", "LEASE", 1)
	other.AwaitInfo("s", "expirations", 1)
	c.await("/semaphores/s/history", `"expired","holder":"crashed"`)
	metrics, err := n.Get("/metrics")
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(n.Log(), "lease expired") || !strings.Contains(metrics, "semserver_expirations_total 0\n") {
		t.Error("the expiry that another server has found is logged or counted again")
	}

	redis.Kill()
	c.await("/health", `"ready":false,"reason":"`)
}
