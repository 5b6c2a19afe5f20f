package commands

import (
	"testing"

	"github.com/semserver/semserver/internal/transcript"
)

func TestTranscripts(t *testing.T) {
	transcript.Run(t, "testdata/*.txt", func(t *testing.T, _ string) []string {
		t.Parallel()
		return []string{start(t).Addr}
	})
}

func TestTranscriptsOnCluster(t *testing.T) {
	t.Parallel()
	s := startCluster(t)
	var addrs []string
	for _, i := range append(s.followers(), s.leader()) {
		addrs = append(addrs, s.members[i].addr)
	}
	for name, addrs := range map[string][]string{"one follower": addrs[:1], "all nodes": addrs} {
		t.Run(name, func(t *testing.T) {
			transcript.Run(t, "testdata/*.txt", func(t *testing.T, file string) []string {
				c := dial(t, s.members[0].node)
				for _, key := range c.MustDo("SEM.SCAN", 0).([]any)[1].([]any) {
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
