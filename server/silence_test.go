package server

import (
	"slices"
	"testing"

	"github.com/semserver/semserver/internal/testutil"
)

func TestRepliesThatAreNotWantedAreNotSent(t *testing.T) {
	c := start(t).dial(t)
	c.raw(request("SEM.CREATE k 9") + request("CLIENT REPLY OFF") + request("SEM.RELEASE k a") + request("NOSUCH") +
		request("SEM.ACQUIRE k HOLDER a") + request("MULTI") + request("SEM.ACQUIRE k HOLDER b") + request("EXEC") +
		request("CLIENT REPLY ON") + request("SEM.CHECK k b 2"))
	c.want("+OK\r\n+OK\r\n:1\r\n")

	c.raw(request("SEM.RELEASE k a") + request("CLIENT REPLY SKIP") + request("SEM.RELEASE k b") + request("SEM.RELEASE k b"))
	c.want(":1\r\n:0\r\n")
}

// A grant whose holder only its reply would tell is of no use to anybody.
func TestGrantThatNobodyCanNameIsGivenBack(t *testing.T) {
	r := start(t)
	c := r.dial(t)
	c.send("SEM.CREATE k 9").want("+OK\r\n")
	c.raw(request("CLIENT REPLY OFF") + request("SEM.ACQUIRE k HOLDER mine") + request("SEM.ACQUIRE k") +
		request("CLIENT REPLY ON") + request("CLIENT REPLY SKIP") + request("SEM.ACQUIRE k") + request("PING"))
	c.want("+OK\r\n+PONG\r\n")
	if holders, _ := r.fake.held("k"); holders != 1 || len(r.fake.givenBack) != 2 {
		t.Errorf("%d hold and %d were given back, want 1 and 2", holders, len(r.fake.givenBack))
	}
}

func TestSilentWaiterLeavesTheLineWhenItsClientIsGone(t *testing.T) {
	r, _ := full(t)
	b := r.dial(t)
	b.raw(request("CLIENT REPLY OFF") + request("SEM.ACQUIRE k HOLDER b WAIT 60000"))
	r.waits(t, "k", 1, 1)
	b.Close()
	r.waits(t, "k", 1, 0)
}

func TestSilentWaiterIsGranted(t *testing.T) {
	r, a := full(t)
	b := r.dial(t)
	b.raw(request("CLIENT REPLY SKIP") + request("SEM.ACQUIRE k HOLDER b WAIT 60000") + request("PING"))
	r.waits(t, "k", 1, 1)
	a.send("SEM.RELEASE k a").want(":1\r\n")
	b.want("+PONG\r\n")
	b.send("SEM.CHECK k b 2").want(":1\r\n")
}

func TestSilenceEndsWithTheConnectionsState(t *testing.T) {
	r := start(t)
	c := r.dial(t)
	c.raw(request("CLIENT REPLY OFF") + request("SEM.CREATE k 1") + request("SEM.ACQUIRE k") + request("RESET") + request("PING"))
	c.want("+RESET\r\n+PONG\r\n")
	testutil.Until(t, "the grant is given back", func() bool {
		r.fake.mu.Lock()
		defer r.fake.mu.Unlock()
		return !slices.Contains(r.fake.givenBack, "") && len(r.fake.givenBack) == 1
	})
}

func TestQuitInSilenceIsNotAnswered(t *testing.T) {
	c := start(t).dial(t)
	c.raw(request("CLIENT REPLY OFF") + request("SEM.CREATE k 1") + request("QUIT"))
	if said := c.ended(); said != "" {
		t.Errorf("got %q, want nothing", said)
	}
}
