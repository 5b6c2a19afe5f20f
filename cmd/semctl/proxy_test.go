package main

import (
	"log/slog"
	"net/url"
	"strings"
	"testing"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/run"
	"github.com/semserver/semserver/semservertest"
)

func TestReachesListener(t *testing.T) {
	for _, test := range []struct {
		upstream string
		listen   string
		want     bool
	}{
		{"localhost:8080", "127.0.0.1:8080", true},
		{"127.0.0.1:8080", ":8080", true},
		{"10.0.0.1:8080", "10.0.0.1:8080", true},
		{"localhost:8000", "127.0.0.1:8080", false},
		{"vllm:8080", ":8080", false},
		{"127.0.0.1:8080", "10.0.0.1:8080", false},
	} {
		if got := reachesListener(&url.URL{Host: test.upstream}, test.listen); got != test.want {
			t.Errorf("%+v: got %t", test, got)
		}
	}
}

func TestProxyWarnsOfMissingSemaphoreAtStart(t *testing.T) {
	c, err := client.New(client.Config{Addrs: []string{semservertest.Start(t)}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	var log strings.Builder
	opts := proxyOptions{limits: []run.Limit{{Name: "first-use", Capacity: 1}, {Name: "missing"}}}
	opts.checkServer(t.Context(), c, slog.New(slog.NewTextHandler(&log, nil)))

	if got := log.String(); strings.Count(got, "does not exist") != 1 || !strings.Contains(got, "semaphore=missing") {
		t.Errorf("got the log %q", got)
	}
}
