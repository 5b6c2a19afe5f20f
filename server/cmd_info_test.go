package server

import (
	"errors"
	"strings"
	"testing"
)

func TestInfoFields(t *testing.T) {
	r := start(t, func(c *Config) {
		c.Version = "9.9"
		c.Report = func() []Section { return []Section{{"Raft", []Field{{"raft_role", "leader"}}}} }
	})
	c := r.dial(t)
	all := c.do("INFO")
	for _, want := range []string{"# Server\r\nredis_version:7.4.0\r\n", "semserver_version:9.9\r\n", "redis_mode:standalone\r\n", "role:master\r\n", "loading:0\r\n", "# Semaphores\r\n", "# Raft\r\nraft_role:leader\r\n", "connected_clients:1\r\n"} {
		if !strings.Contains(all, want) {
			t.Errorf("INFO lacks %q", want)
		}
	}
	if !strings.Contains(all, "semserver_ready:1\r\n") {
		t.Error("INFO lacks semserver_ready")
	}
	c.send("INFO raft").want("$26\r\n# Raft\r\nraft_role:leader\r\n\r\n")
	c.send("INFO nosuch").want("$0\r\n\r\n")
}

func TestInfoReportsUnreadyBackend(t *testing.T) {
	why := errors.New("dial a:1: refused\r\nsemserver_ready:1\n\u2028dial b:1: refused")
	r := start(t, func(c *Config) { c.Ready = func() error { return why } })
	want := "\r\nsemserver_ready:0\r\nsemserver_unready_reason:dial a:1: refused semserver_ready:1 dial b:1: refused\r\n"
	if got := r.dial(t).do("INFO server"); !strings.Contains(got, want) {
		t.Errorf("got %q, want the reason on one line", got)
	}
}

func TestSemPingReportsReadiness(t *testing.T) {
	start(t).dial(t).send("SEM.PING").want("+PONG\r\n")
	r := start(t, func(c *Config) { c.Ready = func() error { return errors.New("no leader\n+PONG") } })
	r.dial(t).send("SEM.PING").want("-CLUSTERDOWN no leader +PONG\r\n")
}

func TestInfoDoesNotTakeTheServerLock(t *testing.T) {
	r := start(t)
	c := r.dial(t).send("PING").want("+PONG\r\n")
	r.mu.Lock()
	defer r.mu.Unlock()
	c.do("INFO")
}

func TestInfoComputesOnlyRequestedSections(t *testing.T) {
	start(t, func(c *Config) {
		c.Report = func() []Section { t.Error("Report was called"); return nil }
	}).dial(t).do("INFO server")
}
