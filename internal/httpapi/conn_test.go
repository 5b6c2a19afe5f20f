package httpapi

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// slowBackend blocks in Ready until unblock is closed.
type slowBackend struct{ called, unblock chan struct{} }

func newSlowBackend() *slowBackend {
	return &slowBackend{called: make(chan struct{}, 100), unblock: make(chan struct{})}
}

func (e *slowBackend) Ready() error {
	e.called <- struct{}{}
	<-e.unblock
	return nil
}

func newLimited(e interface{ Ready() error }, limit int) *Server {
	cfg := newConfig(e.Ready, prometheus.NewRegistry())
	cfg.MaxConns = limit
	return New(cfg)
}

// send sends a request and returns its connection.
func send(t *testing.T, addr, path string) net.Conn {
	t.Helper()
	c := dial(t, addr)
	if _, err := fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n", path); err != nil {
		t.Fatal(err)
	}
	return c
}

// status reads the response to the end of the connection, and returns its status.
func status(c net.Conn) (int, error) {
	in := bufio.NewReader(c)
	r, err := http.ReadResponse(in, nil)
	if err != nil {
		return 0, err
	}
	if _, err := io.Copy(io.Discard, r.Body); err != nil {
		return 0, err
	}
	if _, err := in.ReadByte(); !errors.Is(err, io.EOF) {
		return 0, fmt.Errorf("after the response: got %v, want the connection closed", err)
	}
	return r.StatusCode, r.Body.Close()
}

// wantClosed checks that the server closes a connection without a response.
func wantClosed(t *testing.T, c net.Conn) {
	t.Helper()
	_, err := c.Read(make([]byte, 1))
	if !errors.Is(err, io.EOF) && !strings.Contains(fmt.Sprint(err), "reset") {
		t.Errorf("got %v, want the connection closed", err)
	}
}

func TestIdleConnectionsDoNotBlockProbes(t *testing.T) {
	const limit = 4
	addr := serve(t, newLimited(&backend{}, limit))
	var idle []net.Conn
	for range 5 * limit {
		c := dial(t, addr)
		idle = append(idle, c)
		if _, err := io.WriteString(c, "GET /livez HTTP/1.1\r\n"); err != nil {
			t.Fatal(err)
		}
	}

	for range 5 * limit {
		if got, err := status(send(t, addr, "/livez")); got != 200 || err != nil {
			t.Fatalf("got %d, %v, want 200", got, err)
		}
	}

	wantClosed(t, idle[0])
}

func TestShutdownDoesNotWaitForIdleConnections(t *testing.T) {
	s := newLimited(&backend{}, 2)
	addr := serve(t, s)
	c := dial(t, addr)
	// Connections are accepted in order, so a response on a later one shows that the server has c.
	if _, err := status(send(t, addr, "/livez")); err != nil {
		t.Fatal(err)
	}
	began := time.Now()

	err := s.Shutdown(context.Background())

	if took := time.Since(began); err != nil || took > 4*time.Second {
		t.Errorf("got %v after %v, want nil at once", err, took)
	}
	wantClosed(t, c)
}

func TestShutdownClosesSlowRequestsAtTheDeadline(t *testing.T) {
	e := newSlowBackend()
	defer close(e.unblock)
	s := newLimited(e, 2)
	c := send(t, serve(t, s), "/readyz")
	<-e.called
	ctx, cancel := context.WithTimeout(context.Background(), time.Millisecond)
	defer cancel()

	if err := s.Shutdown(ctx); err != nil {
		t.Errorf("got %v, want nil", err)
	}

	wantClosed(t, c)
}
