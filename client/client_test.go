package client

import (
	"context"
	"errors"
	"testing"
	"time"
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
	f := setup(t)
	first := acquire(t, f.direct)
	c := connect(t, f.addr)
	closeAfterGrant := func(ctx context.Context, _ string) {
		first.Release()
		<-ctx.Done()
		go c.Close()
		<-c.ctx.Done()
	}

	start(t.Context(), t, c, Persist(), OnWait(closeAfterGrant))(ErrClosed)

	f.await("in_use", 0)
}
