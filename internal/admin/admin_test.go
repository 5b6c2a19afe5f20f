package admin

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// Replies for scripted servers.
const (
	zero      = ":0\r\n"
	one       = ":1\r\n"
	conflict  = "-CONFLICT another change came first\r\n"
	down      = "-CLUSTERDOWN no leader\r\n"
	uncertain = "-UNCERTAIN outcome unknown\r\n"
)

func TestNodeCommandsWorkWithoutLeader(t *testing.T) {
	s := scripted(t, "*1\r\n*2\r\n+id\r\n+a\r\n", "+b\r\n", one, "+OK\r\n")
	s.SetHealth(down)
	c := connect(t, s.Addr())

	nodes, err := Nodes(t.Context(), c)
	wantErr(t, err, nil)
	wantEqual(t, "ID", nodes[0].ID, "a")
	wantEqual(t, "AddNode", fmt.Sprint(AddNode(t.Context(), c, "h:1")), "b<nil>")
	wantEqual(t, "RemoveNode", fmt.Sprint(RemoveNode(t.Context(), c, "b")), "true <nil>")
	wantErr(t, TransferLeadership(t.Context(), c, ""), nil)
	wantCommands(t, s, "SEM.NODE LIST", "SEM.NODE ADD h:1", "SEM.NODE REMOVE b", "SEM.NODE TRANSFER")
}

func connect(t *testing.T, addr string) *client.Client {
	c, err := client.New(client.Config{Addrs: []string{addr}})
	wantErr(t, err, nil)
	t.Cleanup(func() { c.Close() })
	return c
}

// scripted starts a server that sends the given replies in order, and then repeats the last one.
func scripted(t *testing.T, replies ...string) *testutil.Server {
	return testutil.Serve(t, testutil.Replies(replies...))
}

func wantCommands(t *testing.T, s *testutil.Server, want ...string) {
	t.Helper()
	if got := s.Commands(); !slices.Equal(got, want) {
		t.Errorf("commands = %q, want %q", got, want)
	}
}

func wantErr(t testing.TB, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("error = %v, want %v", got, want)
	}
}

func wantEqual[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s = %v, want %v", what, got, want)
	}
}
