package cluster

import (
	"fmt"
	"testing"
)

func clusterCommands(*member) []string { return []string{"--cluster-commands", "yes"} }

// The member lists must be complete as soon as the last node is ready, without polling.
func TestReadyNodesKnowEachOtherAndTheirLeader(t *testing.T) {
	for _, size := range []int{3, 5} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			s := launchCluster(t, size, clusterCommands)
			named := map[string]bool{}
			for i := range s.members {
				all, err := s.list(i)
				if err != nil {
					t.Fatal(err)
				}
				leaders, reached := 0, 0
				for _, m := range all {
					if m["role"] == "leader" {
						leaders++
					}
					if m["role"] != "unknown" && m["role"] != "unreachable" && m["client_address"] != "" && m["label"] != "" {
						reached++
					}
				}
				if len(all) != size || leaders != 1 || reached != size {
					t.Errorf("SEM.NODE LIST at node %d: got %v, want %d reachable members and a leader", i, all, size)
				}
				leader, err := s.slotsLeader(i)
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
