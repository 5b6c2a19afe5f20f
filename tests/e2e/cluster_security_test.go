package e2e

import (
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestClusterNodeWithWrongSecretCannotJoin(t *testing.T) {
	t.Parallel()
	ours := tempFile(t, strings.Repeat("ours ", 8)+"\n")
	theirs := tempFile(t, strings.Repeat("theirs ", 8)+"\n")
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

func TestClusterNodeReportsTheExpiryOfBothCertificates(t *testing.T) {
	t.Parallel()
	cluster := testserver.Config{}.NewCluster(t, 3)
	peers := testutil.NewAuthority(t) // expires no later than the certificates that it signs
	for _, n := range cluster.Nodes {
		usePeerCertificate(t, n, peers)
	}

	n := cluster.Nodes[0]
	expiry := time.Now().Add(30 * time.Minute)
	forClients := testutil.NewAuthority(t).IssueAs(t, t.TempDir(), func(c *x509.Certificate) { c.NotAfter = expiry }, "127.0.0.1")
	n.Flags = append(n.Flags, tlsFlags(forClients)...)
	n.Flags = append(n.Flags, "--tls-listen", testserver.FreeAddr(t))
	cluster.Start()

	body, err := httpGet("http://" + n.HTTP + "/metrics")
	noError(t, err)
	for purpose, at := range map[string]time.Time{"clients": expiry, "peers": peers.Certificate.NotAfter} {
		want := fmt.Sprintf("semserver_tls_certificate_expiry_timestamp_seconds{purpose=%q} %g\n", purpose, float64(at.Unix()))
		if !strings.Contains(string(body), want) {
			t.Errorf("the metrics do not contain %s", want)
		}
	}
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
