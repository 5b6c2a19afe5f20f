package run

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
)

func TestProbeAcceptsOnlySuccess(t *testing.T) {
	answerWithPath := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status, _ := strconv.Atoi(strings.TrimPrefix(r.URL.Path, "/"))
		w.Header().Set("Location", "/200")
		w.WriteHeader(status)
	})
	plain := httptest.NewServer(answerWithPath)
	defer plain.Close()
	selfSigned := httptest.NewTLSServer(answerWithPath)
	defer selfSigned.Close()

	for url, want := range map[string]bool{
		plain.URL + "/200":                        true,
		plain.URL + "/204":                        true,
		plain.URL + "/302":                        false,
		plain.URL + "/404":                        false,
		plain.URL + "/503":                        false,
		selfSigned.URL + "/200":                   true,
		"http://127.0.0.1:1":                      false,
		"tcp://" + plain.Listener.Addr().String(): true,
		"tcp://127.0.0.1:1":                       false,
	} {
		probe, err := ParseProbe(url)
		if err != nil {
			t.Fatalf("%s: %v", url, err)
		}
		if err := probe.try(t.Context()); (err == nil) != want {
			t.Errorf("%s: got %v, want ready: %v", url, err, want)
		}
	}
}

func TestProbeErrorHasNoSecret(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		switch r.URL.Path {
		case "/echo":
			fmt.Fprintf(conn, "GET %s HTTP/1.1\r\n\r\n", r.RequestURI)
		case "/reason":
			fmt.Fprintf(conn, "HTTP/1.1 404 No %s\r\n\r\n", r.RequestURI)
		}
	}))
	defer server.Close()

	for _, host := range []string{server.Listener.Addr().String(), "127.0.0.1:1"} {
		for _, format := range []string{
			"http://sesame@%s/",
			"http://app:sesame@%s/reason",
			"http://%s/sesame#sesame",
			"http://%s/echo?token=sesame",
			"http://%s/reason?token=sesame",
			"https://%s/?token=sesame",
		} {
			url := fmt.Sprintf(format, host)
			probe, err := ParseProbe(url)
			if err != nil {
				t.Fatalf("%s: %v", url, err)
			}
			err = probe.try(t.Context())
			if err == nil || strings.Contains(err.Error(), "sesame") || !strings.Contains(err.Error(), host) {
				t.Errorf("%s: got %v, want an error with the host and without the secret", url, err)
			}
		}
	}
}
