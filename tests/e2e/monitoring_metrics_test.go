package e2e

import (
	"bytes"
	"os"
	"regexp"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// scrapeBothModes returns the metrics of a server in cluster mode and of one in Redis mode.
func scrapeBothModes(t *testing.T) [][]byte {
	t.Helper()
	// Some metrics exist only with a certificate, a semaphore or an error.
	cert := testutil.NewAuthority(t).Issue(t, "127.0.0.1")
	withTLS := func() []string {
		return []string{"--tls-listen", testserver.FreeAddr(t), "--tls-cert", cert.Certificate, "--tls-key", cert.Key}
	}

	var scrapes [][]byte
	for _, n := range []*testserver.Node{
		testserver.Start(t, withTLS()...),
		testserver.StartRedisMode(t, redisd.Run(t).URL(), withTLS()...),
	} {
		c := n.Dial()
		c.MustDo("SEM.CREATE", "api", 0)
		c.MustDo("SEM.ACQUIRE", "api")

		body, err := get("http://" + n.HTTP + "/metrics")
		check(t, err)
		scrapes = append(scrapes, body)
	}
	return scrapes
}

func TestMonitoringMetricNames(t *testing.T) {
	scrapes := scrapeBothModes(t)

	t.Run("follow the rules of Prometheus", func(t *testing.T) {
		for _, scrape := range scrapes {
			problems, err := promlint.New(bytes.NewReader(scrape)).Lint()
			check(t, err)
			for _, problem := range problems {
				t.Errorf("%s: %s", problem.Metric, problem.Text)
			}
		}
	})

	t.Run("in the documentation exist", func(t *testing.T) {
		doc, err := os.ReadFile("../../docs/operation/monitoring.md")
		check(t, err)
		all := bytes.Join(scrapes, nil)
		for _, match := range regexp.MustCompile("`(semserver_[a-z_]*[a-z])`").FindAllSubmatch(doc, -1) {
			if name := string(match[1]); !bytes.Contains(all, []byte("# TYPE "+name+" ")) {
				t.Errorf("no server exports %s", name)
			}
		}
	})
}
