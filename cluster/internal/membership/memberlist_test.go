package membership

import (
	"testing"
	"time"
)

func TestFormerMembersAreForgotten(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		s.stop(n[2])
		s.waitLog(n[0], "node is unreachable")
		s.remove(n[0], n[2].id(), true)
		time.Sleep(2 * changeTimeout)
		for _, member := range n[:2] {
			equal(s, "cached label", member.list.get(n[2].id()).Label, "")
			member.health.mu.Lock()
			equal(s, "outage", member.health.outages[n[2].id()], outage{})
			member.health.mu.Unlock()
		}
	})
}
