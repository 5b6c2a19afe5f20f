package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestClusterNodeWithWrongSecretCannotJoin(t *testing.T) {
	t.Parallel()
	ours, theirs := secretFile(t, strings.Repeat("ours ", 8)), secretFile(t, strings.Repeat("theirs ", 8))
	cluster := testserver.StartCluster(t, 3, "--cluster-secret-file", ours)
	wantJoinRejected(t, cluster, cluster.Add("--cluster-secret-file", theirs), "peer does not know our cluster secret")
	wantJoinRejected(t, cluster, cluster.Add(), "this node requires TLS")
	cluster.Add("--join", cluster.Peers(), "--cluster-secret-file", ours).Start()
	cluster.AwaitMembers(4)
}

func TestClusterFormsWithCertificates(t *testing.T) {
	t.Parallel()
	ours, theirs := testutil.NewAuthority(t), testutil.NewAuthority(t)
	cluster := testserver.Config{}.NewCluster(t, 3)
	for _, n := range cluster.Nodes {
		usePeerCertificate(t, n, ours)
	}
	cluster.Start()
	cluster.AwaitMembers(3)
	for _, n := range cluster.Running() {
		n.Dial().Acquire("pool", "CAPACITY", 100)
	}

	outsider := cluster.Add()
	usePeerCertificate(t, outsider, theirs)
	wantJoinRejected(t, cluster, outsider, "untrusted certificate")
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

// wantJoinRejected starts a new node that must fail to join. It must log the reason once per peer, not once per attempt.
func wantJoinRejected(t *testing.T, cluster *testserver.Cluster, outsider *testserver.Node, reason string) {
	t.Helper()
	cluster.Nodes = cluster.Without(outsider)
	began := time.Now()
	outsider.Launch("--join", cluster.Peers())
	testutil.Until(t, fmt.Sprintf("%q is logged for each peer", reason), func() bool {
		return len(warnings(outsider.Log(), reason)) >= len(cluster.Nodes)
	})
	outsider.Kill()

	limit := 1 + int(time.Since(began)/warnInterval)
	for address, times := range perAddress(t, warnings(outsider.Log(), reason)) {
		if times > limit {
			t.Errorf("got %d lines about %s, want at most %d", times, address, limit)
		}
	}
	cluster.AwaitMembers(3)
	for _, n := range cluster.Nodes {
		n.Dial().Acquire("pool", "CAPACITY", 100)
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

func usePeerCertificate(t *testing.T, n *testserver.Node, ca *testutil.Authority) {
	host, _, _ := net.SplitHostPort(n.Peer)
	files := ca.Issue(t, host)
	n.Flags = append(n.Flags, "--peer-cert", files.Certificate, "--peer-key", files.Key, "--peer-ca", files.Authority)
}
