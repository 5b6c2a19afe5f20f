package server

import (
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestLabelIsNameAndAddress(t *testing.T) {
	r, a := startHeld(t)
	a.send("CLIENT SETNAME me").want("+OK\r\n")
	a.send("SEM.ACQUIRE k HOLDER b WAIT 60000")
	r.waitFor(t, "k", 1, 1)
	want := "me " + a.LocalAddr().String()
	if got := r.dial(t).do("SEM.WAITERS k"); !strings.Contains(got, want) {
		t.Errorf("got %q, want %q in it", got, want)
	}
}

func TestClientListAndKill(t *testing.T) {
	r, a := startHeld(t)
	b := r.dial(t)
	b.send("CLIENT SETNAME me").want("+OK\r\n")
	b.send("SEM.ACQUIRE k HOLDER b WAIT 60000")
	r.waitFor(t, "k", 1, 1)
	list := a.do("CLIENT LIST")
	want := "addr=" + b.LocalAddr().String() + " laddr=" + r.addr + " name=me "
	if !strings.Contains(list, want) || !strings.Contains(list, " flags=b db=0 sub=0 psub=0 ssub=0 cmd=sem.acquire ") {
		t.Errorf("got %q, want %q in it, blocked", list, want)
	}
	if got := strings.Count(list, "id="); got != 2 {
		t.Errorf("%d clients listed, want 2", got)
	}
	if got := a.do("CLIENT LIST TYPE replica"); got != "$0\r\n\r\n" {
		t.Errorf("got %q, want nothing", got)
	}
	a.send("CLIENT KILL ADDR " + b.LocalAddr().String() + "").want(":1\r\n")
	b.readToEOF()
	testutil.Until(t, "b is gone", func() bool { return len(r.allConns()) == 1 })
	a.send("CLIENT KILL TYPE normal").want(":0\r\n")
}
