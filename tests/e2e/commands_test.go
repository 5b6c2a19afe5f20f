package e2e

import (
	"testing"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/transcript"
)

func TestCommandsTranscripts(t *testing.T) {
	t.Parallel()
	transcript.Run(t, "testdata/*.txt", func(t *testing.T, _ string) []string {
		t.Parallel()
		return []string{testserver.Start(t).Addr}
	})
}

func TestCommandsTranscriptsOnCluster(t *testing.T) {
	t.Parallel()
	cluster := startSteadyCluster(t, 3)
	addrs := append(cluster.Followers(), cluster.Leader()).Addrs()
	for name, addrs := range map[string][]string{"one follower": addrs[:1], "all nodes": addrs} {
		t.Run(name, func(t *testing.T) {
			transcript.Run(t, "testdata/*.txt", func(t *testing.T, file string) []string {
				c := cluster.Nodes[0].Dial()
				for _, key := range succeed(c, "SEM.SCAN", 0).([]any)[1].([]any) {
					c.Want(1, "SEM.DELETE", key, "FORCE")
				}
				if file == "hangup.txt" { // CLIENT UNBLOCK works within one node
					return addrs[:1]
				}
				return addrs
			})
		})
	}
}

func TestCommandsFindOneHolderWithoutPaging(t *testing.T) {
	t.Parallel()
	for mode, node := range map[string]*testserver.Node{
		"cluster": testserver.Start(t),
		"redis":   testserver.StartRedisMode(t, redisd.Run(t).URL()),
	} {
		c := node.Dial()
		holders := []string{"a", "b", "\x00c", "d"}
		for _, holder := range holders {
			c.MustDo("SEM.ACQUIRE", "s", "CAPACITY", 9, "PERMITS", 2, "HOLDER", holder, "PERSIST")
		}

		for _, holder := range append(holders, "gone") {
			page := c.MustDo("SEM.HOLDERS", "s", "HOLDER", holder, "COUNT", 1).([]any)
			rows := page[1].([]any)
			found := len(rows) == 1 && rows[0].([]any)[0] == holder
			if page[0] != "0" || found != (holder != "gone") {
				t.Errorf("%s: got %q, want the last page, with no holder but %q", mode, page, holder)
			}
		}
	}
}
