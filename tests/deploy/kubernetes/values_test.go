//go:build kubernetes

package kubernetes

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/tests/deploy/internal/drill"
)

// anyCluster overrides the values that need the Prometheus Operator, a cloud's load balancer or zones.
const anyCluster = "--set serviceMonitor.enabled=false,prometheusRule.enabled=false," +
	"service.type=ClusterIP,service.loadBalancerSourceRanges=null,zoneSpread=preferred"

func TestChartServesPermits(t *testing.T) {
	for _, file := range must(os.ReadDir(drill.Path(chart + "/ci"))) {
		t.Run(file.Name(), func(t *testing.T) {
			needsRedis := strings.HasPrefix(file.Name(), "redis")
			if needsRedis && *redisImage == "" {
				t.Skip("-redis-image is empty")
			}
			n := newNamespace(t, drill.Routine)
			n.createExistingSecrets()
			if needsRedis {
				n.startPod("redis")
			}

			n.install("--values", chart+"/ci/"+file.Name(), anyCluster)

			// The servers check the password, and grant only one permit between them.
			pods := strings.Fields(n.run("kubectl get pods -o name --selector app.kubernetes.io/name=semserver"))
			n.run("kubectl exec " + pods[0] + " -- semctl acquire demo --capacity 1 --lease 1h")
			for _, pod := range pods {
				n.wantError("kubectl exec "+pod+" -- semctl acquire demo", "exit code 75")
				n.wantError("kubectl exec "+pod+" -- semctl list --password-file /etc/hostname", "WRONGPASS")
			}

			n.awaitResponse(n.scrapeEndpoint(), `semaphore="demo"`)
			if n.run("kubectl get cronjobs -o name") != "" {
				n.run("kubectl create job backup --from=cronjob/semserver-backup")
				n.run("kubectl wait --for=condition=Complete --timeout=5m job/backup")
			}
		})
	}
}

// createExistingSecrets creates the secrets that the values files refer to.
func (n *namespace) createExistingSecrets() {
	cert := testutil.NewAuthority(n.t).Issue(n.t, "semserver."+n.name+".svc", "*.semserver-peers."+n.name+".svc")
	n.write("tls.crt", readFile(cert.Certificate))
	n.write("tls.key", readFile(cert.Key))
	n.write("ca.crt", readFile(cert.Authority))
	n.write("users.acl", "user operator on >admin ~* +@all\nuser prometheus on >scrape %R~* +sem.info\n")

	const create = "kubectl create secret generic "
	n.run(create + "certificate --from-file=tls.crt,tls.key,ca.crt")
	n.run(create + "users --from-file=users.acl --from-literal=password=admin")
	n.run(create + "prometheus --from-literal=username=prometheus --from-literal=password=scrape")
	n.run(create + "redis --from-literal=redis-password=redis-secret")
}

func TestChartConfiguresServer(t *testing.T) {
	n := newNamespace(t, drill.Routine)
	n.install("--values", chart+"/ci/three-nodes-values.yaml", anyCluster, "--set replicas=1,resources.limits.memory=512Mi")
	const semctl = "kubectl exec semserver-0 -- semctl "

	// The quota is a quarter of the memory limit.
	n.awaitResponse(n.scrapeEndpoint(), fmt.Sprintln("semserver_memory_max_bytes", float64(128<<20)))

	// A new semaphore gets the settings of its template.
	n.run(semctl + "acquire llm-1 --holder=job")
	exported := n.run(semctl + "export")
	for _, want := range []string{"capacity: 100", "budget: 2000000/1m", "budget-burst: 3000000"} {
		if !strings.Contains(exported, want) {
			t.Errorf("got\n%swant %q", exported, want)
		}
	}

	// Prometheus can only read.
	for _, line := range []string{"acquire llm-1", "release llm-1 job", "holders llm-1", "backup -"} {
		n.wantError(semctl+line+" --user metrics --password-file /secrets/metrics/password", "NOPERM")
	}
}

// endpoint is what a ServiceMonitor tells Prometheus.
type endpoint struct {
	Scheme, Port, Path string
	BasicAuth          struct{ Username, Password secretKey } `yaml:"basicAuth"`
	TLSConfig          struct {
		ServerName string `yaml:"serverName"`
		CA         struct{ Secret secretKey }
	} `yaml:"tlsConfig"`
}

type secretKey struct{ Name, Key string }

// scrapeEndpoint returns the endpoint of the ServiceMonitor that the release would have with the Prometheus Operator.
func (n *namespace) scrapeEndpoint() endpoint {
	text := n.run("helm get values semserver -o yaml | helm template semserver " + chart +
		" --values - --set serviceMonitor.enabled=true --show-only templates/servicemonitor.yaml")
	var monitor struct {
		Spec struct{ Endpoints []endpoint }
	}
	must(0, yaml.Unmarshal([]byte(text), &monitor))
	return monitor.Spec.Endpoints[0]
}

// awaitResponse scrapes one server as Prometheus would, until the response contains a text.
func (n *namespace) awaitResponse(e endpoint, want string) {
	n.t.Helper()
	url := cmp.Or(e.Scheme, "http") + "://" + n.forward("service/semserver", e.Port) + e.Path
	request := must(http.NewRequest(http.MethodGet, url, nil))
	login := e.BasicAuth
	request.SetBasicAuth(n.secret(login.Username.Name, login.Username.Key), n.secret(login.Password.Name, login.Password.Key))

	config := &tls.Config{ServerName: e.TLSConfig.ServerName, RootCAs: x509.NewCertPool()}
	if ca := e.TLSConfig.CA.Secret; ca.Name != "" {
		config.RootCAs.AppendCertsFromPEM([]byte(n.secret(ca.Name, ca.Key)))
	}

	drill.Await(n.t, func() error {
		body, err := fetch(request, config)
		if err == nil && !strings.Contains(body, want) {
			return fmt.Errorf("%s does not contain %q", e.Path, want)
		}
		return err
	})
}

// fetch returns the body of a response with status 200.
func fetch(request *http.Request, config *tls.Config) (string, error) {
	client := http.Client{Timeout: testutil.Timeout, Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s: %s", request.URL, response.Status, body)
	}
	return string(body), err
}
