package httpapi

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"testing"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/tests/internal/testserver"
)

// await repeats a GET until the response matches a regular expression.
func (c *apiClient) await(path, pattern string) {
	c.Helper()
	testutil.Await(c, func() error {
		r, err := http.Get(c.url + path)
		if err != nil {
			return err
		}
		defer r.Body.Close()
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return err
		}
		if !regexp.MustCompile(pattern).Match(body) {
			return fmt.Errorf("%s: got %s, want %s", path, body, pattern)
		}
		return nil
	})
}

// get decodes the response to a GET, which must succeed.
func (c *apiClient) get(path string, result any) {
	c.Helper()
	body := c.want("GET "+path, 200, `.*`)[0]
	if err := json.Unmarshal([]byte(body), result); err != nil {
		c.Fatal(err)
	}
}

func TestFollowerReportsDeadNodesAndALostQuorum(t *testing.T) {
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

func TestSearchFindsEachMatchOnceInFewRequests(t *testing.T) {
	t.Parallel()
	const holders = 15_000
	n := testserver.Start(t)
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

func TestWhoAmIHasTheGrafanaURL(t *testing.T) {
	t.Parallel()
	c := newAPIClient(t, testserver.Start(t, "--grafana-url", "https://grafana.example.com/d/semserver"))
	c.want("GET /whoami", 200, `"grafana_url":"https://grafana.example.com/d/semserver"`)
}
