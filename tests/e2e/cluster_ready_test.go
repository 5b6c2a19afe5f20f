package e2e

import (
	"fmt"
	"testing"

	"github.com/semserver/semserver/internal/testing/testserver"
)

// The member lists must be complete as soon as the last node is ready, without polling.
func TestClusterReadyNodesKnowEachOtherAndTheirLeader(t *testing.T) {
	for _, size := range []int{3, 5} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			cluster := testserver.StartCluster(t, size, "--cluster-commands", "yes")
			named := map[string]bool{}
			for _, n := range cluster.Nodes {
				all := members(t, n)
				leaders, reached := 0, 0
				for _, m := range all {
					if m.Role == "leader" {
						leaders++
					}
					if m.Role != "unknown" && m.Role != "unreachable" && m.ClientAddr != "" && m.Label != "" {
						reached++
					}
				}
				if len(all) != size || leaders != 1 || reached != size {
					t.Errorf("SEM.NODE LIST at node %v: got %+v, want %d reachable members and a leader", n, all, size)
				}
				leader, err := slotsLeader(n)
				if err != nil {
					t.Error(err)
				}
				named[leader] = true
			}
			if len(named) != 1 {
				t.Errorf("CLUSTER SLOTS names the leaders %v, want one", named)
			}
		})
	}
}
