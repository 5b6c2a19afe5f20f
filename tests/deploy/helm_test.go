//go:build deploy && linux

package deploy

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testutil"
)

const chart = "../../deploy/helm/semserver"

func TestChartServesPermits(t *testing.T) {
	start(t, exec.Command("redis-server", "--save", "", "--requirepass", "redis-secret"))
	for _, file := range must(os.ReadDir(chart + "/ci")) {
		t.Run(file.Name(), func(t *testing.T) {
			m := render(t, chart+"/ci/"+file.Name())
			firstPod := fmt.Sprint("10.0.0.", 2+containerCount)
			cert := testutil.NewAuthority(t).Issue(t, "semserver.test.svc", firstPod)
			addExistingSecrets(m, cert)

			pods := m.startPods(t)

			var addrs, flags []string
			for _, p := range pods {
				m.awaitResponse(t, p, p.spec.LivenessProbe.HTTPGet, "")
				m.awaitResponse(t, p, p.spec.ReadinessProbe.HTTPGet, "")
				addrs = append(addrs, p.addr(m["Service/semserver"].Spec.Ports[0].TargetPort))
			}
			if strings.HasPrefix(file.Name(), "tls") {
				flags = []string{"--tls-ca", cert.Authority}
			}
			wantSharedLimit(t, addrs, cmp.Or(m.secret(secretKey{"semserver", "password"}), "acl-secret"), flags...)
			for _, e := range m["ServiceMonitor/semserver"].Spec.Endpoints {
				m.awaitResponse(t, pods[0], e, `semaphore="demo"`)
			}
		})
	}
}

func TestChartRejectsInvalidValues(t *testing.T) {
	for value, want := range map[string]string{
		"replicas=2":     "must be 1, 3 or 5",
		"replicaCount=3": "replicaCount",
		"auth.acl=true":  "requires auth.existingSecret",
	} {
		out, err := exec.Command("helm", "template", chart, "--set", value).CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: got %q, want an error with %q", value, out, want)
		}
	}
}

// render lints the chart with a values file, and validates its output against the Kubernetes schemas.
func render(t *testing.T, values string) manifest {
	run(t, exec.Command("helm", "lint", "--strict", chart, "--values", values))
	text := run(t, exec.Command("helm", "template", "semserver", chart, "--namespace=test", "--values", values))
	validate := exec.Command("kubernetes-validate", "--strict", "-")
	validate.Stdin = strings.NewReader(text)
	run(t, validate)
	return parseManifest(t, text)
}

// addExistingSecrets adds the secrets that the values files refer to.
func addExistingSecrets(m manifest, cert testutil.CertFiles) {
	read := func(path string) string { return string(must(os.ReadFile(path))) }
	for name, data := range map[string]map[string]string{
		"redis":       {"redis-password": "redis-secret"},
		"certificate": {"tls.crt": read(cert.Certificate), "tls.key": read(cert.Key), "ca.crt": read(cert.Authority)},
		"users": {
			"users.acl":     "user default on >acl-secret ~* +@all\nuser prometheus on >scrape ~* +@read",
			"metrics-token": "prometheus:scrape",
		},
	} {
		m["Secret/"+name] = object{Data: data}
	}
}

// awaitResponse waits until an endpoint answers with status 200 and a body that contains want.
func (m manifest) awaitResponse(t *testing.T, p pod, e endpoint, want string) {
	t.Helper()
	testutil.Await(t, func() error {
		body, err := m.get(p, e)
		if err == nil && !strings.Contains(body, want) {
			err = fmt.Errorf("%s does not contain %q", e.Path, want)
		}
		return err
	})
}

// get returns the body of a response with status 200.
func (m manifest) get(p pod, e endpoint) (string, error) {
	config := &tls.Config{ServerName: e.TLSConfig.ServerName, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM([]byte(m.secret(e.TLSConfig.CA.Secret)))
	client := http.Client{Timeout: testutil.Timeout, Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
	request := must(http.NewRequest(http.MethodGet, cmp.Or(e.Scheme, "http")+"://"+p.addr(e.Port)+e.Path, nil))
	if token := m.secret(e.Authorization.Credentials); token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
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
