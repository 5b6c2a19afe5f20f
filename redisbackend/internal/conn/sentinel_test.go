package conn

import (
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tidwall/redcon"
)

func TestIsReached(t *testing.T) {
	for _, test := range []struct {
		name                     string
		unanswered, reply, hello string
		want                     bool
	}{
		{"has just replied", "0", "0", "900", true},
		{"has replied, and a ping is on its way", "20", "1040", "900", true},
		{"has stopped replying", "600", "1620", "900", false},
		{"replies again, but has sent no hello", "0", "20", "9000", false},
		{"has not replied since the start", "400", "400", "400", false},
		{"has not replied, and the clock ticks", "400", "401", "401", false},
	} {
		peer := map[string]string{"last-ping-sent": test.unanswered, "last-ok-ping-reply": test.reply, "last-hello-message": test.hello}
		if got := isReached(peer); got != test.want {
			t.Errorf("a peer that %s: got %v, want %v", test.name, got, test.want)
		}
	}
}

func TestHelloBetweenTwoRepliesDoesNotConfirmOldMaster(t *testing.T) {
	t.Parallel()
	_, c := openServer(t)
	s := &sentinels{client: c}
	addr := startRejoiningSentinel(t)

	_, _, err := s.ask(addr, "old:6379")
	if !contains(err, "its master is [new 6379]") {
		t.Errorf("confirmation of the old master: got %v, want a refusal that names the new one", err)
	}
	if _, _, err := s.ask(addr, "new:6379"); err != nil {
		t.Errorf("confirmation of the new master: %v", err)
	}
}

func TestSentinelWithoutMajorityStillNamesItsPeers(t *testing.T) {
	t.Parallel()
	_, c := openServer(t)
	s := &sentinels{client: c, hook: &sentinelHook{}, addrs: []string{startRejoiningSentinel(t)}}
	s.hook.masterAddr.Store("new:6379")

	wantOutcome(t, s.confirm(), "unavailable", "it reaches only 1 of 2 Sentinels")
	if !slices.Contains(s.addrs, "127.0.0.1:1") {
		t.Errorf("known Sentinels: got %v, want the peer too", s.addrs)
	}
}

// startRejoiningSentinel imitates a Sentinel at the end of a partition. Just after its first reply to SENTINEL, it gets a
// hello message from its peer, and so learns of the new master. A real Sentinel cannot be timed like that.
func startRejoiningSentinel(t *testing.T) (addr string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)

	var replied atomic.Bool
	handle := func(conn redcon.Conn, cmd redcon.Command) {
		master, helloAge := "old", "60000"
		if replied.Load() {
			master, helloAge = "new", "0"
		}
		switch {
		case !strings.EqualFold(string(cmd.Args[0]), "sentinel"):
			conn.WriteError("ERR unknown command")
			return
		case strings.EqualFold(string(cmd.Args[1]), "sentinels"):
			conn.WriteAny([]map[string]string{{"ip": "127.0.0.1", "port": "1", "last-ok-ping-reply": "0", "last-hello-message": helloAge}})
		default:
			conn.WriteAny([]string{master, "6379"})
		}
		replied.Store(true)
	}

	done := make(chan error)
	go func() { done <- redcon.Serve(listener, handle, nil, nil) }()
	t.Cleanup(func() {
		must(t, listener.Close())
		must(t, <-done)
	})
	return listener.Addr().String()
}
