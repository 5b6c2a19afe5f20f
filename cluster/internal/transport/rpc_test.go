package transport

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net"
	"strings"
	"testing"
	"time"
)

// request tells the test handler, answer, how to respond.
type request struct {
	Text string
	Size int
}

func answer(ctx context.Context, asked json.RawMessage) (any, error) {
	var q request
	if err := json.Unmarshal(asked, &q); err != nil {
		return nil, err
	}
	if q.Text == "wait" {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if q.Text == "fail" {
		return nil, errors.New(strings.Repeat("x", max(q.Size, 1)))
	}
	return strings.Repeat(q.Text, q.Size), nil
}

func TestCall(t *testing.T) {
	for kind, security := range kinds(t) {
		t.Run(kind, func(t *testing.T) {
			a, b := start(t, "a", Config{Security: security}), start(t, "b", Config{Security: security})
			var got string
			peer, err := a.Call(t.Context(), b.Address(), request{"ab", 2}, &got)
			if err != nil || got != "abab" || peer.Node != "b" {
				t.Errorf("got %q by %v, %v, want abab by b", got, peer, err)
			}
			awaitNoConns(t, a)
			awaitNoConns(t, b)
		})
	}
}

// wantPoll polls b, and returns the connection that a has kept. That connection does not expire during the test.
func wantPoll(t *testing.T, a, b *node) *keptConn {
	t.Helper()
	var got string
	if _, err := a.Poll(t.Context(), b.Address(), request{"ab", 2}, &got); err != nil || got != "abab" {
		t.Fatalf("got %q, %v, want abab", got, err)
	}
	idle, ok := a.kept.Load(b.Address())
	if !ok {
		t.Fatal("no connection was kept")
	}
	c := idle.(*keptConn)
	c.expires = c.expires.Add(time.Hour)
	return c
}

func TestPollKeepsItsConnection(t *testing.T) {
	for kind, security := range kinds(t) {
		t.Run(kind, func(t *testing.T) {
			a, b := start(t, "a", Config{Security: security}), start(t, "b", Config{Security: security})
			first := wantPoll(t, a, b)
			if wantPoll(t, a, b) != first {
				t.Error("the second poll has dialed again")
			}

			b.listener.Close()
			_, err := a.Call(t.Context(), b.Address(), request{}, new(string))
			if !errors.As(err, new(NotSentError)) {
				t.Errorf("got %v, want that Call needs a new connection", err)
			}
		})
	}
}

func TestPollReplacesItsConnection(t *testing.T) {
	for name, spoil := range map[string]func(*node, string, *keptConn){
		"expired":        func(_ *node, _ string, c *keptConn) { c.expires = time.Now() },
		"new cluster ID": func(_ *node, _ string, c *keptConn) { c.self.Cluster = "former" },
		"closed by the peer": func(_ *node, _ string, c *keptConn) {
			c.Write([]byte("\xff\xff\xff\xff")) // an invalid length
		},
		"unanswered request": func(a *node, address string, _ *keptConn) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
			defer cancel()
			a.Poll(ctx, address, request{"wait", 1}, new(string))
		},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := start(t, "a", Config{}), start(t, "b", Config{})
			first := wantPoll(t, a, b)
			spoil(a, b.Address(), first)
			if wantPoll(t, a, b) == first {
				t.Error("the connection was used again")
			}
			if got := a.connCount(); got != 1 {
				t.Errorf("%d connections are open, want 1", got)
			}
		})
	}
}

func TestPollClosesTheConnectionToAFormerPeer(t *testing.T) {
	a, b, former := start(t, "a", Config{}), start(t, "b", Config{}), start(t, "former", Config{})
	wantPoll(t, a, former).expires = time.Now()
	wantPoll(t, a, b)
	awaitNoConns(t, former)
}

func TestCallReturnsHandlerError(t *testing.T) {
	a, b := start(t, "a", Config{}), start(t, "b", Config{})
	var got string
	peer, err := a.Call(t.Context(), b.Address(), request{"fail", 3}, &got)
	var rejected *RejectedError
	if !errors.As(err, &rejected) || rejected.Reason != "xxx" || peer.Node != "b" {
		t.Errorf("got %v by %v, want rejected: xxx by b", err, peer)
	}
}

func TestCallRejectsOversizedMessages(t *testing.T) {
	a, b := start(t, "a", Config{}), start(t, "b", Config{})
	for name, q := range map[string]request{
		"request": {strings.Repeat("q", maxMessage), 1},
		"answer":  {"a", maxMessage},
		"error":   {"fail", maxMessage},
	} {
		var got string
		_, err := a.Call(t.Context(), b.Address(), q, &got)
		if err == nil || !strings.Contains(err.Error(), "message is too long: 655") || len(err.Error()) > 1000 {
			t.Errorf("%s: got %v, want that it is too long", name, err)
		}
	}
}

func TestCallHonorsContext(t *testing.T) {
	a, b := start(t, "a", Config{}), open(t, "b", Config{})
	thinking := make(chan struct{})
	b.callbacks.Handle[RPC] = func(c net.Conn, _ Peer) {
		defer c.Close()
		close(thinking)
		<-b.ctx.Done()
	}
	b.serve(t)
	ctx, cancel := context.WithCancel(t.Context())
	go func() { <-thinking; cancel() }()
	if _, err := a.Call(ctx, b.Address(), request{}, new(string)); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want %v", err, context.Canceled)
	}
}

func TestHandlerIsCanceledOnDisconnect(t *testing.T) {
	for kind, security := range kinds(t) {
		t.Run(kind, func(t *testing.T) {
			a, b := start(t, "a", Config{Security: security}), open(t, "b", Config{Security: security})
			asked, ended := make(chan struct{}), make(chan error, 1)
			b.callbacks.Handle[RPC] = func(c net.Conn, _ Peer) {
				ServeCalls(c, timeout, func(ctx context.Context, text json.RawMessage) (any, error) {
					close(asked)
					_, err := answer(ctx, text)
					ended <- err
					return nil, err
				})
			}
			b.serve(t)
			ctx, cancel := context.WithCancel(t.Context())
			go func() { <-asked; cancel() }()
			_, _ = a.Call(ctx, b.Address(), request{"wait", 1}, new(string))
			if err := <-ended; !errors.Is(err, context.Canceled) {
				t.Errorf("got %v, want %v", err, context.Canceled)
			}
		})
	}
}

func TestCallReportsNotSent(t *testing.T) {
	a, b := start(t, "a", Config{}), start(t, "b", Config{})
	var unasked NotSentError
	silent := b.Address()
	if _, err := a.Call(t.Context(), silent, request{"fail", 1}, new(string)); errors.As(err, &unasked) {
		t.Errorf("got %v, but the node received the request", err)
	}
	b.Close()
	if _, err := a.Call(t.Context(), silent, request{"a", 1}, new(string)); !errors.As(err, &unasked) {
		t.Errorf("got %v, want a NotSentError", err)
	}
}

func TestCallRejectsWrongResponseType(t *testing.T) {
	a, b := start(t, "a", Config{}), start(t, "b", Config{})
	if _, err := a.Call(t.Context(), b.Address(), request{"a", 1}, new(int)); err == nil || !strings.Contains(err.Error(), "decode response") {
		t.Errorf("got %v, want that it does not decode", err)
	}
}

func TestMalformedMessages(t *testing.T) {
	for name, text := range map[string]string{
		"nothing": "", "half a length": "\x00\x00", "cut": "\x00\x00\x00\x09{}", "no JSON": "\x00\x00\x00\x02xx",
		"forged length": "\xff\xff\xff\xff{}",
	} {
		if m, err := readMessage(bytes.NewReader([]byte(text))); err == nil {
			t.Errorf("%s: got %v, want an error", name, m)
		}
	}
}
