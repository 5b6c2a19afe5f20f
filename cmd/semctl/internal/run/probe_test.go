package run

import (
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
