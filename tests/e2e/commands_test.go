package e2e

import (
	"testing"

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
