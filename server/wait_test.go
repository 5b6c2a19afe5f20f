package server

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestPipelineResumesAfterWait(t *testing.T) {
	r, a := startHeld(t)
	b := r.dial(t).raw(request("PING") + request("SEM.ACQUIRE k HOLDER b WAIT 9000") + request("ECHO after"))
	b.want("+PONG\r\n")
	r.waitFor(t, "k", 1, 1)
	b.send("SEM.RELEASE k b")
	a.send("SEM.RELEASE k a").want(":1\r\n")
	b.want(grantOf("b", 2) + "$5\r\nafter\r\n:1\r\n")
}

func TestUnblock(t *testing.T) {
	for how, want := range map[string]string{"": "*-1\r\n", " TIMEOUT": "*-1\r\n", " ERROR": "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n"} {
		r, a := startHeld(t)
		b := r.dial(t)
		id := strings.Trim(b.do("CLIENT ID"), ":\r\n")
		a.send("CLIENT UNBLOCK " + id + how).want(":0\r\n")
		b.send("SEM.ACQUIRE k HOLDER b WAIT 60000")
		r.waitFor(t, "k", 1, 1)
		testutil.Until(t, "unblocked", func() bool { return a.do("CLIENT UNBLOCK "+id+how) == ":1\r\n" })
		b.want(want)
		b.send("PING").want("+PONG\r\n")
	}
}

func TestKilledWaiterLeavesQueue(t *testing.T) {
	r, a := startHeld(t)
	b := r.dial(t)
	id := strings.Trim(b.do("CLIENT ID"), ":\r\n")
	b.send("SEM.ACQUIRE k HOLDER b WAIT 60000")
	r.waitFor(t, "k", 1, 1)
	a.send("CLIENT KILL ID " + id).want(":1\r\n")
	b.readToEOF()
	r.waitFor(t, "k", 1, 0)
}

func TestOnlyAHangUpKeepsTheQueuePosition(t *testing.T) {
	const all = " on >sesame ~* +@all\n"
	const admin = "user default on nopass ~* +@all\n"
	path, users := withUsers(t, admin+"user closed"+all+"user unblocked"+all+"user removed"+all+"user restricted"+all)
	r, a := startHeld(t, users)
	clients, ids := map[string]*client{}, map[string]string{}
	for _, name := range []string{"closed", "unblocked", "removed", "restricted"} {
		clients[name] = r.login(t, name)
		ids[name] = strings.Trim(clients[name].do("CLIENT ID"), ":\r\n")
		clients[name].send("SEM.ACQUIRE k WAIT 60000 HOLDER " + name)
	}
	r.waitFor(t, "k", 1, 4)

	clients["closed"].Close()
	a.send("CLIENT UNBLOCK " + ids["unblocked"]).want(":1\r\n")
	r.waitFor(t, "k", 1, 2)
	writeFile(t, path, admin+"user restricted on >sesame ~other +@all")
	a.send("ACL LOAD").want("+OK\r\n")
	r.waitFor(t, "k", 1, 0)

	if got, want := r.fake.absent, []string{"closed"}; !slices.Equal(got, want) {
		t.Errorf("positions kept: got %v, want %v", got, want)
	}
}

func TestWaiterThatLosesPermissionLeavesQueue(t *testing.T) {
	const operator = "user default on nopass ~* +@all\n"
	path, users := withUsers(t, operator+"user key on >sesame ~* +@all\nuser command on >sesame ~* +@all\nuser same on >sesame ~* +@all")
	r := start(t, users)
	holder := r.dial(t)
	holder.send("SEM.CREATE k 1").want("+OK\r\n")
	holder.send("SEM.ACQUIRE k HOLDER a").want(grantOf("a", 1))
	waiting := map[string]*client{}
	for i, name := range []string{"key", "command", "same"} {
		waiting[name] = r.login(t, name).send("SEM.ACQUIRE k HOLDER " + name + " WAIT 60000")
		r.waitFor(t, "k", 1, i+1)
	}

	writeFile(t, path, operator+"user key on >sesame ~other +@all\nuser command on >sesame ~* +@all -sem.acquire\nuser same on >sesame ~k +@write")
	holder.send("ACL LOAD").want("+OK\r\n")

	waiting["key"].want(noKey).send("PING").want("+PONG\r\n")
	waiting["command"].want(noCommand("sem.acquire")).send("PING").want("+PONG\r\n")
	r.waitFor(t, "k", 1, 1)
	holder.send("SEM.RELEASE k a").want(":1\r\n")
	waiting["same"].want(grantOf("same", 2))
}

func TestCanceledWaitsDoNotLeak(t *testing.T) {
	r, a := startHeld(t)
	before := runtime.NumGoroutine()
	for i := range 300 {
		c := r.dial(t).send(fmt.Sprintf("SEM.ACQUIRE k HOLDER w%d WAIT 60000", i))
		if i%3 == 0 {
			r.waitFor(t, "k", 1, 1)
		}
		c.Close()
		r.waitFor(t, "k", 1, 0)
	}
	testutil.Until(t, "goroutines and connections are as before", func() bool {
		return runtime.NumGoroutine() <= before && len(r.allConns()) == 1 && r.sessions.Stats().Waiting == 0
	})
	a.send("SEM.RELEASE k a").want(":1\r\n")
}
