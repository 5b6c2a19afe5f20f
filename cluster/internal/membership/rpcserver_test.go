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

func TestOnlyRefreshesKeepTheirConnections(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		settle()
		handshakesDuring := func(caller *node, action func()) int {
			before := caller.endpoint.handshakeCount()
			action()
			return caller.endpoint.handshakeCount() - before
		}

		equal(s, "handshakes of an idle leader", handshakesDuring(n[0], settle), 0)
		equal(s, "handshakes of an idle follower", handshakesDuring(n[1], settle), 0)

		poll := func() { s.must(errOf(n[0].list.poll(s.Context()))) }
		equal(s, "handshakes of the poll before a change", handshakesDuring(n[0], poll), 2)
		remove := func() { s.must(errOf(n[1].Remove(s.Context(), n[2].id()))) }
		equal(s, "handshakes of a change", handshakesDuring(n[1], remove), 1)
	})
}
