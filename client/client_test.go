package client

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestNewRejectsInvalidConfig(t *testing.T) {
	for _, config := range []Config{{Addrs: []string{""}}, {Username: "u"}, {PasswordFile: "/missing"}, {Password: "p", PasswordFile: "client.go"}} {
		if _, err := New(config); !errors.Is(err, ErrInvalid) {
			t.Errorf("New(%+v) = %v, want ErrInvalid", config, err)
		}
	}
}

func TestCloseEndsPermitsAndWaits(t *testing.T) {
	f := setup(t)
	c := connect(t, f.addr)
	p := acquire(t, c)
	waiter := start(t.Context(), t, c, Wait(time.Minute))
	f.await("waiters", 1)

	c.Close()

	waiter(ErrClosed)
	wantErr(t, p.Err(), ErrClosed)
	<-p.Lost()
	start(t.Context(), t, c)(ErrClosed)
	f.await("waiters", 0)
	wantEqual(t, "in_use", f.info("in_use"), 1)
}

func TestCloseReleasesGrantThatWasOnItsWay(t *testing.T) {
	var c *Client
	ready := make(chan struct{})
	replies := testutil.Replies(replayed, minute, one)
	s := testutil.Serve(t, func(args []string) string {
		<-ready
		if args[0] == "SEM.RENEW" {
			c.cancel(ErrClosed) // the first step of Close
		}
		return replies(args)
	})
	c = connect(t, s.Addr())
	close(ready)

	start(t.Context(), t, c)(ErrClosed)

	testutil.Until(t, "the grant is released", func() bool { return strings.Contains(fmt.Sprint(s.Commands()), "SEM.RELEASE") })
}

func TestReadyFollowsTheConnection(t *testing.T) {
	f := setup(t)
	network := f.proxy()
	c := open(t, Config{Addrs: []string{network.Addr}, RetryTimeout: -1})
	wantErr(t, c.Ready(t.Context()), nil)

	network.Shut()
	testutil.Until(t, "the client is not ready", func() bool { return errors.Is(c.Ready(t.Context()), ErrUnavailable) })

	network.Restore()
	testutil.Until(t, "the client is ready", func() bool { return c.Ready(t.Context()) == nil })
}
