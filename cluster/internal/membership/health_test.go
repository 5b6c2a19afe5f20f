package membership

import (
	"fmt"
	"io"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func (s *sim) wantOutages(n *node, started, ended int) {
	s.Helper()
	equal(s, "outages logged", n.log.Count("node is unreachable"), started)
	equal(s, "recoveries logged", n.log.Count("node is reachable again"), ended)
}

func TestOutageIsLoggedOnce(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		s.stop(n[2])
		time.Sleep(3 * flapInterval)
		s.wantOutages(n[0], 1, 0)
		s.waitLog(n[0], "label="+n[2].cfg.Label)
		s.start(n[2])
		settle()
		s.wantOutages(n[0], 1, 1)
	})
}

func TestFlappingAndReconnectsAreNotLogged(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newNode()
		s.listen(n)
		observe := func(err error) { n.Observe("b", "b:1", err) }
		for _, err := range []error{io.EOF, errStarting, raft.ErrTransportShutdown} {
			observe(fmt.Errorf("call: %w", err))
		}
		s.wantOutages(n, 0, 0)
		for range 10 {
			observe(syscall.ECONNREFUSED)
			observe(nil)
		}
		s.wantOutages(n, 1, 1)
		time.Sleep(flapInterval)
		observe(syscall.ECONNREFUSED)
		s.wantOutages(n, 2, 1)
	})
}

func TestFormerLeaderLogsRecovery(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		s.stop(n[2])
		s.waitLog(n[0], "node is unreachable")
		s.must(n[0].Transfer(s.Context(), ""))
		settle()
		s.wantOutages(n[0], 1, 0)
		s.start(n[2])
		s.waitLog(n[0], "node is reachable again")
	})
}

// shortPatience saves simulating minutes of heartbeats.
const shortPatience = 15 * time.Second

func TestLastingOutageIsOneError(t *testing.T) {
	for name, end := range map[string]func(s *sim, leader, absent *node){
		"restart": func(s *sim, _, absent *node) { s.start(absent) },
		"removal": func(s *sim, leader, absent *node) {
			_, err := leader.Remove(s.Context(), absent.cfg.Label)
			s.must(err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(s *sim) {
				n := s.newCluster(3, func(cfg *Config) { cfg.patience = shortPatience })
				errorCount := func() int { return n[0].log.Count("level=ERROR") + n[1].log.Count("level=ERROR") }
				s.stop(n[2])
				time.Sleep(shortPatience - time.Second)
				equal(s, "errors during a reboot", errorCount(), 0)

				time.Sleep(shortPatience)
				equal(s, "errors", errorCount(), 1)
				equal(s, "errors that name the node", n[0].log.Count(`semctl node remove" node=`+n[2].id()), 1)

				end(s, n[0], n[2])
				s.waitLog(n[0], "msg=resolved")
			})
		})
	}
}
