package e2e

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/testserver"
)

// TestProxySidecarArguments starts the proxy of each Kubernetes manifest with other addresses, and sends it a request.
// Package docs runs the command lines of the guides.
func TestProxySidecarArguments(t *testing.T) {
	podArgs := regexp.MustCompile(`args:\n((?: +- --.*\n)+)`)
	address := regexp.MustCompile(`--(listen|metrics-listen|upstream)=\S+`)
	upstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header.Get("Sem-Token"))
	}))
	t.Cleanup(upstream.Close)
	node := testserver.Start(t)

	for _, file := range []string{"docs/guides/limit-http.md", "examples/kubernetes/vendor-sidecar.yaml"} {
		content, err := os.ReadFile("../../" + file)
		check(t, err)
		matches := podArgs.FindAllStringSubmatch(string(content), -1)
		if len(matches) == 0 {
			t.Errorf("%s shows no proxy", file)
		}

		for _, match := range matches {
			flags := address.ReplaceAllString(strings.ReplaceAll(match[1], " - ", " "), "")
			proxy := startReplica(t, node.Addr, upstream.URL, strings.Fields(flags)...)

			resp, err := http.Get(proxy.url())
			check(t, err)
			token, err := io.ReadAll(resp.Body)
			resp.Body.Close()
			if err != nil || resp.StatusCode != http.StatusOK || len(token) == 0 {
				t.Errorf("%s: %s: got %s %q (error: %v), want a token", file, match[0], resp.Status, token, err)
			}
			check(t, proxy.Stop())
		}
	}
}
