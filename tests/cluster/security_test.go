package cluster

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testutil"
)

func TestNodeWithWrongSecretCannotJoin(t *testing.T) {
	t.Parallel()
	ours, theirs := secretFile(t, strings.Repeat("ours ", 8)), secretFile(t, strings.Repeat("theirs ", 8))
	s := startCluster(t, "--cluster-secret-file", ours)
	s.wantJoinRejected("peer does not know our cluster secret", func(*member) []string { return []string{"--cluster-secret-file", theirs} })
	s.wantJoinRejected("this node requires TLS", func(*member) []string { return nil })
	s.start(s.addMember("--join", s.peers(), "--cluster-secret-file", ours))
	s.awaitMembers(4)
}

func TestClusterFormsWithCertificates(t *testing.T) {
	t.Parallel()
	ours, theirs := testutil.NewAuthority(t), testutil.NewAuthority(t)
	s := startClusterWith(t, func(m *member) []string { return peerCertFlags(t, ours, m) })
	for _, i := range s.running() {
		s.dial(i).Acquire("pool", "CAPACITY", 100)
	}
	s.wantJoinRejected("untrusted certificate", func(m *member) []string { return peerCertFlags(t, theirs, m) })
}

// secretFile writes a one-line file and returns its path.
func secretFile(t *testing.T, secret string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(name, []byte(secret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// warnInterval is how often a node may repeat a warning about one address.
const warnInterval = 10 * time.Second

// wantJoinRejected starts a node that must fail to join. It must log the reason once per peer, not once per attempt.
func (s *testCluster) wantJoinRejected(reason string, flags func(m *member) []string) {
	s.Helper()
	peers := s.peers()
	outsider := s.addMember("--join", peers)
	m, began := s.members[outsider], time.Now()
	s.launch(outsider, flags(m)...)
	testutil.Await(s.T, func() error {
		if log := m.node.Log(); len(warnings(log, reason)) < strings.Count(peers, ",")+1 {
			return fmt.Errorf("got the log\n%s\nwant %q for each of %s", log, reason, peers)
		}
		return nil
	})
	s.kill(outsider)
	s.members = s.members[:outsider]
	limit := 1 + int(time.Since(began)/warnInterval)
	for address, times := range perAddress(s.T, warnings(m.node.Log(), reason)) {
		if times > limit {
			s.Errorf("got %d lines about %s, want at most %d:\n%s", times, address, limit, m.node.Log())
		}
	}
	s.awaitMembers(3)
	for _, i := range s.running() {
		s.dial(i).Acquire("pool", "CAPACITY", 100)
	}
}

// warnings returns the log lines at level WARN or ERROR that contain part.
func warnings(log, part string) []string {
	var all []string
	for line := range strings.Lines(log) {
		var entry struct{ Level string }
		if json.Unmarshal([]byte(line), &entry) == nil && (entry.Level == "WARN" || entry.Level == "ERROR") && strings.Contains(line, part) {
			all = append(all, line)
		}
	}
	return all
}

// perAddress counts log lines by their address field.
func perAddress(t *testing.T, lines []string) map[string]int {
	t.Helper()
	times := map[string]int{}
	for _, line := range lines {
		var entry struct{ Address string }
		if err := json.Unmarshal([]byte(line), &entry); err != nil || entry.Address == "" {
			t.Errorf("%s: no address field", line)
		}
		times[entry.Address]++
	}
	return times
}

func peerCertFlags(t *testing.T, ca *testutil.Authority, m *member) []string {
	host, _, _ := net.SplitHostPort(m.peer)
	files := ca.Issue(t, host)
	return []string{"--peer-cert", files.Certificate, "--peer-key", files.Key, "--peer-ca", files.Authority}
}
