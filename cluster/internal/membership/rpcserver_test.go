package membership

import (
	"testing"
)

func TestLeaderIgnoresRequestsFromAnotherCluster(t *testing.T) {
	simulate(t, func(s *sim) {
		a, other := s.newCluster(1)[0], s.newCluster(2)
		_, err := a.client.callLeader(s.Context(), other[0].listen, request{Op: opRemove, Target: other[1].id()}, changeTimeout)
		equal(s, "error", codeOf(err), errNoLeader)
		equal(s, "members", len(other[0].Members()), 2)
	})
}
