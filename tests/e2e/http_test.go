package e2e

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
	"github.com/getkin/kin-openapi/routers/legacy"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// apiClient validates its requests and their responses against the server's OpenAPI description.
type apiClient struct {
	*testing.T
	url    string
	router routers.Router
	unused map[string]bool // operation IDs
}

func newAPIClient(t *testing.T, n *testserver.Node) *apiClient {
	t.Helper()
	c := &apiClient{T: t, url: "http://" + n.HTTP + "/v1", unused: map[string]bool{}}
	r, err := http.Get(c.url + "/openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	doc, err := openapi3.NewLoader().LoadFromIoReader(r.Body)
	if err != nil {
		t.Fatal(err)
	}
	for _, schema := range doc.Components.Schemas {
		schema.Value.WithoutAdditionalProperties() // detects undocumented fields
	}
	for _, path := range doc.Paths.Map() {
		for _, op := range path.Operations() {
			c.unused[op.OperationID] = true
			if ok := op.Responses.Status(200); ok != nil {
				ok.Value.Content.Get("application/json").Schema.Value.WithoutAdditionalProperties()
			}
		}
	}
	if c.router, err = legacy.NewRouter(doc); err != nil { // also validates doc
		t.Fatal(err)
	}
	return c
}

// want sends "METHOD path [body]", matches the response against a regular expression, and returns the submatches.
func (c *apiClient) want(request string, status int, pattern string) []string {
	c.Helper()
	must := func(err error) {
		c.Helper()
		if err != nil {
			c.Fatalf("%s: %v", request, err)
		}
	}
	parts := append(strings.SplitN(request, " ", 3), "")
	req, err := http.NewRequest(parts[0], c.url+parts[1], strings.NewReader(parts[2]))
	must(err)
	req.Header.Set("Content-Type", "application/json")
	in := &openapi3filter.RequestValidationInput{Request: req, Options: &openapi3filter.Options{AuthenticationFunc: openapi3filter.NoopAuthenticationFunc}}
	in.Route, in.PathParams, err = c.router.FindRoute(req)
	must(err)
	must(openapi3filter.ValidateRequest(c.Context(), in))
	delete(c.unused, in.Route.Operation.OperationID)

	r, err := http.DefaultClient.Do(req)
	must(err)
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	must(err)
	out := &openapi3filter.ResponseValidationInput{RequestValidationInput: in, Status: r.StatusCode, Header: r.Header}
	must(openapi3filter.ValidateResponse(c.Context(), out.SetBodyBytes(body)))
	match := regexp.MustCompile(pattern).FindStringSubmatch(string(body))
	if r.StatusCode != status || match == nil {
		c.Fatalf("%s: got %d %s, want %d %s", request, r.StatusCode, body, status, pattern)
	}
	return match
}

// await repeats a GET until the response matches a regular expression.
func (c *apiClient) await(path, pattern string) {
	c.Helper()
	testutil.Await(c, func() error {
		body, err := httpGet(c.url + path)
		if err != nil {
			return err
		}
		if !regexp.MustCompile(pattern).Match(body) {
			return fmt.Errorf("%s: got %s, want %s", path, body, pattern)
		}
		return nil
	})
}

// get decodes the response to a GET, which must succeed.
func (c *apiClient) get(path string, result any) {
	c.Helper()
	body := c.want("GET "+path, 200, `.*`)[0]
	if err := json.Unmarshal([]byte(body), result); err != nil {
		c.Fatal(err)
	}
}

func TestHTTPOpenAPIDescribesClusterMode(t *testing.T) {
	t.Parallel()
	n := testserver.Start(t, "--grafana-url", "https://grafana.example.com/d/semserver")
	checkOpenAPI(t, n, func(c *apiClient) {
		c.want(`GET /whoami`, 200, `"grafana_url":"https://grafana.example.com/d/semserver"`)
		c.want(`GET /nodes`, 200, `"quorum":true.*"role":"leader".*"lag":0`)
		c.want(`GET /health`, 200, `{"ready":true,"quorum":true,"voters":1,"reachable_voters":1}`)
		c.want(`POST /semaphores/s/resize {"capacity":9,"group_limit":3,"rate":50,"rate_period_ms":1000}`, 200, "")
		c.want(`POST /semaphores/s/groups {"group":"g","limit":4,"weight":2,"reset":true}`, 204, "")
		c.want(`POST /semaphores/s/acquire {"group":"g","priority_ms":5}`, 200, "")
		c.want(`GET /semaphores/s/groups`, 200, `"group":"g","in_use":1,"waiters":0,"limit":4,"weight":2`)
		c.want(`POST /semaphores/s/pause {"duration_ms":600000}`, 200, `"paused_ms":\d{6}`)
		c.want(`GET /semaphores/s/overview`, 200, `"paused_ms":\d{6}.*"group_limit":3.*"rate":50,"rate_period_ms":1000.*"weight":2`)
	})
}

func TestHTTPCostsAreSettledAndRetryAfterCoversTheGroup(t *testing.T) {
	t.Parallel()
	c := newAPIClient(t, testserver.Start(t))
	c.want(`PUT /semaphores/s {"capacity":9,"budget":1000,"budget_period_ms":2678400000,"budget_burst":500}`, 204, "")
	c.want(`POST /semaphores/s/acquire {"holder":"h","cost":800}`, 200, "")
	c.want(`GET /semaphores/s/holders`, 200, `"cost":800`)
	c.want(`POST /semaphores/s/acquire {}`, 429, `"retry_after_ms":80\d{7},"wait_reason":"budget"`) // 301 tokens take 9.3 days
	c.want(`POST /semaphores/s/release {"holder":"h","cost":100}`, 200, "true")
	c.want(`GET /semaphores/s`, 200, `"budget_burst":500.*"cost_total":100\b`)

	c.want(`POST /semaphores/s/groups {"group":"paced","rate":1,"rate_period_ms":900000,"rate_burst":1}`, 204, "")
	c.want(`POST /semaphores/s/acquire {"group":"paced"}`, 200, "")
	c.want(`POST /semaphores/s/acquire {"group":"paced"}`, 429, `"retry_after_ms":[89]\d{5},"wait_reason":"group_rate"`)
	c.want(`POST /semaphores/s/pause {"group":"paused","duration_ms":500000}`, 200, "")
	c.want(`POST /semaphores/s/acquire {"group":"paused","wait_ms":1}`, 429, `"retry_after_ms":[45]\d{5},"wait_reason":"pause"`)
	c.want(`POST /semaphores/s/acquire {}`, 200, "")
}

func TestHTTPObeysTheLimitsOfTheServer(t *testing.T) {
	t.Parallel()
	n := testserver.Start(t, "--max-memory", "64KiB", "--max-lease", "1h")
	c := newAPIClient(t, n)
	c.want(`POST /semaphores/s/acquire {"capacity":1000,"holder":"h","persist":true}`, 400, "--max-lease")
	c.want(`POST /semaphores/s/acquire {"capacity":1000,"holder":"h"}`, 200, "")
	c.want(`POST /semaphores/s/renew {"holder":"h","persist":true}`, 400, "--max-lease")

	label := strings.Repeat("x", 1000)
	filler := n.Dial()
	for range 64 {
		filler.MustDo("SEM.ACQUIRE", "s", "LABEL", label, "LEASE", 600_000)
	}
	c.want(`POST /semaphores/s/acquire {"label":"`+label+`xxxxxxxxxx"}`, 507, `"code":"OOM"`)
}

func TestHTTPOpenAPIDescribesRedisMode(t *testing.T) {
	t.Parallel()
	n := testserver.StartRedisMode(t, redisd.Run(t).URL())
	checkOpenAPI(t, n, func(c *apiClient) {
		c.want(`GET /whoami`, 200, `"mode":"redis"`)
		c.want(`GET /health`, 200, `{"ready":true}`)
		c.want(`GET /nodes`, 400, "cluster mode")
		c.want(`POST /semaphores/s/groups {"group":"g","limit":4}`, 400, "cluster mode")
		c.want(`GET /semaphores/s/groups`, 400, "cluster mode")
		c.want(`POST /semaphores/s/pause {"duration_ms":1,"group":"g"}`, 400, "cluster mode")
	})
}

// checkOpenAPI runs every operation. Those that depend on the mode are left to inMode.
func checkOpenAPI(t *testing.T, n *testserver.Node, inMode func(*apiClient)) {
	c := newAPIClient(t, n)
	const settings = `"lease_ms":600000,"max_lease_ms":900003,"max_hold_ms":900002,"quarantine_ms":7,"idle_ms":900001`
	c.want(`GET /whoami?semaphore=s`, 200, `"user":"default"`)
	c.want(`GET /semaphores`, 200, `"semaphores":\[\]`)
	c.want(`GET /semaphores/s`, 404, "NOSEM")
	c.want(`PUT /semaphores/s {"capacity":3,"min_token":9,"max_waiters":5,`+settings+`}`, 204, "")
	c.want(`PUT /semaphores/s {"capacity":4}`, 409, "CONFLICT")
	c.want(`PUT /semaphores/s {"capacity":4,"if_absent":true}`, 204, "")
	c.want(`GET /semaphores/s`, 200, settings+`,"group_limit":-1,"max_waiters":5,`)

	c.want(`POST /semaphores/s/acquire {}`, 200, `"replayed":false`)
	token := c.want(`POST /semaphores/s/acquire {"holder":"h","permits":2,"label":"job","fresh":true}`, 200, `"token":(\d+)`)[1]
	c.want(`POST /semaphores/s/acquire {"holder":"h","permits":2}`, 200, `"replayed":true`)
	c.want(`POST /semaphores/s/acquire {"wait_ms":10,"lease_ms":1000}`, 429, "NOPERMIT")
	c.want(`POST /semaphores/other/acquire {"holder":"h","capacity":1,"persist":true}`, 200, `"lease_ms":-1`)
	c.want(`POST /semaphores/s/renew {"holder":"h","lease_ms":500000,"token":`+token+`}`, 200, `"lease_ms":500000`)

	for _, queue := range [][]string{{"w1"}, {"w1", "w2"}} {
		n.Dial().MustSend("SEM.ACQUIRE", "s", "HOLDER", queue[len(queue)-1], "WAIT", 600000)
		n.Dial().AwaitQueue("s", queue...)
	}
	c.want(`POST /semaphores/s/acquire {"wait_ms":1000,"max_waiters":1}`, 429, "QUEUEFULL")
	cursor := c.want(`GET /semaphores/s/waiters?count=1`, 200, `"w1".*"next_cursor":"(\d+)"`)[1]
	c.want(`GET /semaphores/s/waiters?count=1&cursor=`+cursor, 200, `"w2"`)
	c.want(`GET /semaphores/s/holders`, 200, `"holder":"h",[^{]*"label":"job"`)
	c.want(`GET /semaphores/s/holders?match=j*`, 200, `\[\{"holder":"h",[^{]*"slots":\[\{"first":1,"last":2\}\]\}\]`)
	c.want(`GET /semaphores/s/waiters?match=w2&count=1`, 200, `\[\{"holder":"w2"`)
	c.want(`GET /semaphores/s/overview?cached=true`, 200, `"job".*"w1".*"w2".*"sem.release"`)
	c.want(`GET /semaphores?match=s*`, 200, `\[\{"name":"s"[^{]*"in_use":3[^{]*"waiters":2[^{]*\}\]`)

	c.want(`POST /semaphores/s/cancel {"holder":"w1"}`, 200, `"canceled":true`)
	c.want(`POST /semaphores/s/release {"holder":"h","token":1}`, 200, `"released":false`)
	c.want(`POST /semaphores/s/release {"holder":"h"}`, 200, `"released":true`)
	c.want(`POST /semaphores/s/renew {"holder":"h"}`, 410, `"NOTHELD".*"lease_reason":"not_held"`)

	revision := c.want(`GET /semaphores/s`, 200, `"revision":(\d+)`)[1]
	c.want(`POST /semaphores/s/resize {"capacity":8,"if_revision":`+revision+`}`, 200, `"capacity":8`)
	c.want(`POST /semaphores/s/resize {"capacity":9,"if_revision":`+revision+`}`, 409, "CONFLICT")
	c.want(`POST /semaphores/s/pause {"duration_ms":0,"if_revision":`+revision+`}`, 409, "CONFLICT")
	c.want(`GET /semaphores/s/history`, 200, `"interval_ms":[13]0000,`)
	inMode(c)
	c.want(`DELETE /semaphores/s`, 409, "INUSE")
	c.want(`DELETE /semaphores/s?force=true`, 200, `"deleted":true`)
	if len(c.unused) > 0 {
		t.Errorf("untested operations: %v", c.unused)
	}
}

func TestHTTPCannotBypassClientCertificates(t *testing.T) {
	t.Parallel()
	ca := testutil.NewAuthority(t)
	files := ca.Issue(t, "127.0.0.1")
	https := testserver.FreeAddr(t)
	n := testserver.Start(t, append(tlsFlags(files), "--https", https, "--tls-client-ca", files.Authority)...)
	complete := clientTLS(t, ca, files)
	for _, c := range []struct {
		url    string
		certs  []tls.Certificate
		status int // 0 if the handshake fails
	}{
		{"https://" + https + "/v1/semaphores", complete.Certificates, 200},
		{"https://" + https + "/v1/semaphores", nil, 0},
		{"http://" + n.HTTP + "/v1/semaphores", nil, 403},
		{"http://" + n.HTTP + "/readyz", nil, 200},
		{"http://" + n.HTTP + "/metrics", nil, 200},
	} {
		client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: complete.RootCAs, Certificates: c.certs}}}
		status := 0
		r, err := client.Get(c.url)
		if err == nil {
			status = r.StatusCode
			r.Body.Close()
		}
		if status != c.status {
			t.Errorf("%s with %d certificates: got %d, %v, want %d", c.url, len(c.certs), status, err, c.status)
		}
	}
}

func TestHTTPHostIsCheckedWithoutProtectedMode(t *testing.T) {
	t.Parallel()
	n := testserver.Start(t, "--protected-mode", "no", "--allow-host", "semserver")

	for host, want := range map[string]int{"evil.example": 403, "semserver:7362": 200, "localhost": 200} {
		for _, path := range []string{"/v1/semaphores", "/metrics"} {
			request, _ := http.NewRequestWithContext(t.Context(), "GET", "http://"+n.HTTP+path, nil)
			request.Host = host
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			response.Body.Close()
			if response.StatusCode != want {
				t.Errorf("%s%s: got %d, want %d", host, path, response.StatusCode, want)
			}
		}
	}
}
