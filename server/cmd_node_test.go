package server

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestNodeErrorsReachTheClient(t *testing.T) {
	r, n := startInCluster(t)
	n.change(func(n *fakeCluster) { n.err = errors.New("disk\r\nfull") })
	c := r.dial(t)
	for _, command := range []string{
		"SEM.NODE ADD a:1", "SEM.NODE REMOVE b", "SEM.NODE TRANSFER", "SEM.NODE TRANSFER b", "SEM.NODE SNAPSHOT",
	} {
		if got, want := c.do(command), "-ERR disk  full\r\n"; got != want {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
}

func TestNodeCommandsNeedMembers(t *testing.T) {
	c := start(t).dial(t)
	for _, command := range []string{
		"SEM.NODE LIST", "SEM.NODE ADD a:1", "SEM.NODE REMOVE b", "SEM.NODE TRANSFER", "SEM.NODE SNAPSHOT",
	} {
		if got, want := c.do(command), "-ERR SEM.NODE is only available in cluster mode\r\n"; got != want {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
}

func TestNodeIDTakesPrecedenceOverLabel(t *testing.T) {
	r, n := startInCluster(t)
	n.change(func(n *fakeCluster) { n.nodes[0].Label = n.nodes[1].ID })
	r.dial(t).send("SEM.NODE REMOVE bbbbbbbbbbbbbbbb").want(":1\r\n")

	left := n.List()

	if slices.ContainsFunc(left, func(m Member) bool { return m.ID == "bbbbbbbbbbbbbbbb" }) || len(left) != 2 {
		t.Errorf("got %+v, want the others", left)
	}
}

func TestSlowNodeCommandDelaysNoOtherReply(t *testing.T) {
	r, n := startInCluster(t)
	hold := make(chan struct{})
	n.change(func(n *fakeCluster) { n.hold = hold })
	slow, other := r.dial(t), r.dial(t)

	slow.raw(request("PING") + request("SEM.NODE ADD 10.0.0.4:7361") + request("PING")).want("+PONG\r\n")
	other.send("SEM.CREATE k 1").want("+OK\r\n")
	if got := other.do("SEM.NODE LIST"); got[:4] != "*3\r\n" {
		t.Errorf("list meanwhile: got %q, want three nodes", got)
	}

	close(hold)
	if id := slow.reply(); !strings.HasPrefix(id, "$16\r\n") {
		t.Errorf("add: got %q, want an id", id)
	}
	slow.want("+PONG\r\n")
}

func TestDisconnectCancelsNodeCommand(t *testing.T) {
	for _, command := range []string{"SEM.NODE ADD 10.0.0.4:7361", "SEM.NODE REMOVE b", "SEM.NODE TRANSFER", "SEM.NODE SNAPSHOT"} {
		for _, sent := range []string{"", strings.Repeat("x", maxReadAhead+1024)} { // the second fills the read buffer
			r, n := startInCluster(t)
			n.change(func(n *fakeCluster) { n.hold = make(chan struct{}) })
			admin := r.dial(t)
			admin.raw(request("PING") + request(command) + sent).want("+PONG\r\n")

			admin.Close()

			testutil.Until(t, command+" has ended", func() bool {
				n.mu.Lock()
				defer n.mu.Unlock()
				return n.ended == 1
			})
		}
	}
}
