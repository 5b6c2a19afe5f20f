package membership

import (
	"testing"
)

func TestDeadMemberKeepsLabelAcrossRestart(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		dead := n[2]
		s.stop(n...)
		s.start(n[:2]...)
		want := Member{
			ID: dead.id(), Label: dead.cfg.Label, Address: dead.listen,
			Role: RoleUnknown, Voter: true, Applied: -1, Lag: -1,
		}
		equal(s, "member at the start", n[0].describe(dead), want)
		settle()
		want.Role = RoleUnreachable
		equal(s, "member", n[0].describe(dead), want)
		equal(s, "member", n[1].describe(dead), want)
		s.remove(n[0], dead.cfg.Label, true)
	})
}
