package conn

import (
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/testutil"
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

func TestFailedConfirmationNeedsMostSentinels(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name          string
		peers         [2]string // the masters that they name; "" if the Client gets no answer
		atOnce, later string    // the outcomes of a check before and after demotionTime
	}{
		{"most agree", [2]string{"old", "new"}, "ok", "ok"},
		{"one peer is silent", [2]string{"old", ""}, "ok", "ok"},
		{"both peers are silent", [2]string{"", ""}, "unavailable", "ok"},
		{"tie", [2]string{"new", ""}, "unavailable", "unavailable"},
		{"most dissent", [2]string{"new", "new"}, "unavailable", "unavailable"},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			s, isCutOff := startConfirmingSentinel(t, test.peers)
			check := func() error { return s.checkMaster("old:6379", 0, 0) }
			must(t, s.checkMaster("old:6379", 1, 1))
			must(t, check())

			// The time before the failure must not count towards the limit.
			s.startedAt = time.Now().Add(-time.Hour)
			isCutOff.Store(true)
			wantOutcome(t, check(), "unavailable", "no Sentinel confirms it")
			isCutOff.Store(false)
			wantOutcome(t, check(), test.atOnce, "only 1 of 3 Sentinel addresses name it")

			s.startedAt = time.Now().Add(-2 * replicaPatience)
			wantOutcome(t, check(), test.atOnce, "only 1 of 3 Sentinel addresses name it")
			s.startedAt = time.Now().Add(-demotionTime)
			wantOutcome(t, check(), test.later, "only 1 of 3 Sentinel addresses name it")
		})
	}
}

// A Client that was frozen during a partition learns of it only in the patience for the promoted replica.
func TestDissentWithinPatienceNeedsMostSentinels(t *testing.T) {
	t.Parallel()
	s, _ := startConfirmingSentinel(t, [2]string{"new", "new"})
	must(t, s.checkMaster("old:6379", 1, 1))

	if !s.anyNamesOtherMaster() {
		t.Fatal("no Sentinel names another master")
	}
	must(t, s.checkMaster("old:6379", 0, 1))
	wantOutcome(t, s.checkMaster("old:6379", 0, 0), "unavailable", "only 1 of 3 Sentinel addresses name it")

	// The replica returns, so it has not been promoted.
	must(t, s.checkMaster("old:6379", 1, 1))
	wantOutcome(t, s.checkMaster("old:6379", 0, 0), "ok", "")
}

func TestDeadPeerIsLoggedOncePerSilence(t *testing.T) {
	t.Parallel()
	var age atomic.Value
	addr := startFakeSentinel(t, func(string) any {
		return []map[string]string{describePeer("127.0.0.1:1", age.Load().(string))}
	})
	var log testutil.LogBuffer
	s := &sentinels{client: open(t, redisd.Run(t).URL(), logTo(&log))}

	for i, step := range []struct {
		ageMillis string
		want      int
	}{{"5000", 0}, {"11000", 1}, {"21000", 1}, {"0", 1}, {"11000", 2}} {
		age.Store(step.ageMillis)
		s.warnAboutDeadPeers(addr)
		if got := strings.Count(log.String(), "peers=127.0.0.1:1"); got != step.want {
			t.Errorf("step %d, after a silence of %s ms: got %d warnings in total, want %d", i, step.ageMillis, got, step.want)
		}
	}
}

// startConfirmingSentinel imitates a Sentinel that names the master "old" whatever its peers name, as Valkey's can. It
// reaches them unless isCutOff is set. The peers never confirm a master themselves.
func startConfirmingSentinel(t *testing.T, peerMasters [2]string) (s *sentinels, isCutOff *atomic.Bool) {
	t.Helper()
	var peers []string
	for _, master := range peerMasters {
		peers = append(peers, startFakeSentinel(t, func(subcommand string) any {
			if subcommand == "sentinels" || master == "" {
				return errors.New("no answer")
			}
			return []string{master, "6379"}
		}))
	}

	isCutOff = new(atomic.Bool)
	addr := startFakeSentinel(t, func(subcommand string) any {
		if subcommand != "sentinels" {
			return []string{"old", "6379"}
		}
		age := "0"
		if isCutOff.Load() {
			age = "5000"
		}
		return []map[string]string{describePeer(peers[0], age), describePeer(peers[1], age)}
	})

	client := &Client{ctx: t.Context(), opts: options(t, sentinelURL(addr)), sockets: map[*socket]bool{}}
	t.Cleanup(client.wg.Wait)

	s = &sentinels{client: client, hook: &sentinelHook{}, addrs: []string{addr}}
	s.hook.masterAddr.Store("old:6379")
	return s, isCutOff
}

// describePeer returns an element of SENTINEL SENTINELS for a peer that has been silent for ageMillis.
func describePeer(addr, ageMillis string) map[string]string {
	host, port, _ := strings.Cut(addr, ":")
	return map[string]string{"ip": host, "port": port, "last-ok-ping-reply": ageMillis, "last-hello-message": ageMillis}
}

// startRejoiningSentinel imitates a Sentinel at the end of a partition. Just after its first reply to SENTINEL, it gets a
// hello message from its peer, and so learns of the new master. A real Sentinel cannot be timed like that.
func startRejoiningSentinel(t *testing.T) (addr string) {
	t.Helper()
	var replied atomic.Bool
	return startFakeSentinel(t, func(subcommand string) any {
		master, helloAge := "old", "60000"
		if replied.Swap(true) {
			master, helloAge = "new", "0"
		}
		if subcommand == "sentinels" {
			return []map[string]string{{"ip": "127.0.0.1", "port": "1", "last-ok-ping-reply": "0", "last-hello-message": helloAge}}
		}
		return []string{master, "6379"}
	})
}

// startFakeSentinel answers SENTINEL with the result of reply, which gets the subcommand in lower case.
func startFakeSentinel(t *testing.T, reply func(subcommand string) any) (addr string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)

	handle := func(conn redcon.Conn, cmd redcon.Command) {
		if !strings.EqualFold(string(cmd.Args[0]), "sentinel") {
			conn.WriteError("ERR unknown command")
			return
		}
		conn.WriteAny(reply(strings.ToLower(string(cmd.Args[1]))))
	}

	done := make(chan error)
	go func() { done <- redcon.Serve(listener, handle, nil, nil) }()
	t.Cleanup(func() {
		must(t, listener.Close())
		must(t, <-done)
	})
	return listener.Addr().String()
}
