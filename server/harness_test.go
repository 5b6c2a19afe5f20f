package server

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/semserver/semserver/internal/socket"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// testTimeout is how long a test waits for something that must happen.
const testTimeout = testutil.Timeout

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// testServer is a server with a fake backend, on a loopback port.
type testServer struct {
	*Server
	fake      *fakeBackend
	network   string // of addr; empty for TCP
	addr      string
	clientTLS *tls.Config // if set, dial uses TLS
}

func testConfig(change ...func(*Config)) Config {
	cfg := DefaultConfig()
	cfg.Logger = slog.New(slog.DiscardHandler)
	cfg.Registerer = prometheus.NewRegistry()
	for _, f := range change {
		f(&cfg)
	}
	return cfg
}

// start starts a server that stops when the test ends.
func start(t testing.TB, change ...func(*Config)) *testServer {
	t.Helper()
	return startOn(t, newFake(), change...)
}

// startOn is like start, but several servers can share the backend.
func startOn(t testing.TB, f *fakeBackend, change ...func(*Config)) *testServer {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := &testServer{Server: New(f, testConfig(change...)), fake: f, addr: l.Addr().String()}
	served := make(chan error, 1)
	go func() { served <- r.Serve(l) }()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
		defer cancel()
		if err := r.Shutdown(ctx); err != nil {
			t.Errorf("Shutdown: %v", err)
		}
		if err := <-served; err != nil {
			t.Errorf("Serve returned %v, want nil", err)
		}
	})
	return r
}

// startUnix is like start, but dial uses a Unix socket.
func startUnix(t testing.TB, change ...func(*Config)) *testServer {
	t.Helper()
	r := start(t, change...)
	r.network = "unix"
	t.Chdir(t.TempDir()) // its path can be too long for a socket
	r.addr = "socket"
	l, err := net.Listen(r.network, r.addr)
	if err != nil {
		t.Fatal(err)
	}
	go r.Serve(l)
	return r
}

// startHeld starts a server whose semaphore k has one permit, which "a" holds.
func startHeld(t testing.TB, change ...func(*Config)) (*testServer, *client) {
	return holdPermit(t, start(t, change...))
}

func holdPermit(t testing.TB, r *testServer) (*testServer, *client) {
	c := r.dial(t)
	c.send("SEM.CREATE k 1").want("+OK\r\n")
	c.send("SEM.ACQUIRE k HOLDER a").want(grantOf("a", 1))
	return r, c
}

// inBubble runs a test in virtual time. Clients must connect with pipe.
func inBubble(t *testing.T, test func(t *testing.T, r *testServer), change ...func(*Config)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		r := &testServer{Server: New(f, testConfig(change...)), fake: f}
		test(t, r)
		if err := r.Shutdown(context.Background()); err != nil {
			t.Errorf("Shutdown: %v", err)
		}
	})
}

// waitFor waits until a semaphore has this many holders and waiters.
func (r *testServer) waitFor(t testing.TB, key string, holders, waiters int) {
	t.Helper()
	testutil.Until(t, fmt.Sprintf("%d hold and %d wait, got %v", holders, waiters, fmt.Sprint(r.fake.held(key))), func() bool {
		h, w := r.fake.held(key)
		return h == holders && w == waiters
	})
}

// client is a connection that sends and expects raw bytes.
type client struct {
	net.Conn
	t testing.TB
	r *bufio.Reader
	// limit is the timeout of one read or write, or 0 for none.
	limit time.Duration
}

func (r *testServer) dial(t testing.TB) *client {
	t.Helper()
	c, err := net.Dial(cmp.Or(r.network, "tcp"), r.addr)
	if err != nil {
		t.Fatal(err)
	}
	if r.clientTLS != nil {
		return newClient(t, tls.Client(c, r.clientTLS))
	}
	return newClient(t, c)
}

// pipe connects in memory, without a socket.
func (r *testServer) pipe(t testing.TB) *client {
	clientEnd, serverEnd := net.Pipe()
	go r.ServeConn(serverEnd)
	return newClient(t, clientEnd)
}

func newClient(t testing.TB, c net.Conn) *client {
	t.Cleanup(func() { c.Close() })
	result := &client{Conn: c, t: t, limit: testTimeout}
	result.r = bufio.NewReader(result)
	return result
}

func (c *client) noTimeout() *client {
	c.limit = 0
	return c
}

func (c *client) Read(b []byte) (int, error) {
	if c.limit > 0 {
		c.SetReadDeadline(time.Now().Add(c.limit))
	}
	return c.Conn.Read(b)
}

func (c *client) Write(b []byte) (int, error) {
	if c.limit > 0 {
		c.SetWriteDeadline(time.Now().Add(c.limit))
	}
	return c.Conn.Write(b)
}

func (c *client) CloseWrite(t *testing.T) { c.Conn.(*net.TCPConn).CloseWrite() }

// request encodes a command. A single argument is split at spaces.
func request(words ...string) string {
	if len(words) == 1 {
		words = strings.Fields(words[0])
	}
	return encode(words)
}

func encode(words []string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", len(words))
	for _, w := range words {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(w), w)
	}
	return b.String()
}

func grantOf(holder string, token int) string {
	return fmt.Sprintf("*5\r\n$%d\r\n%s\r\n:%d\r\n:0\r\n:30000\r\n:0\r\n", len(holder), holder, token)
}

func (c *client) raw(s string) *client {
	c.t.Helper()
	if _, err := io.WriteString(c, s); err != nil {
		c.t.Fatalf("write: %v", err)
	}
	return c
}

func (c *client) send(words ...string) *client {
	c.t.Helper()
	return c.raw(request(words...))
}

// want reads exactly the expected bytes.
func (c *client) want(want string) *client {
	c.t.Helper()
	got := make([]byte, len(want))
	n, err := io.ReadFull(c.r, got)
	if string(got[:n]) != want {
		c.t.Fatalf("got %q, want %q (error %v)", got[:n], want, err)
	}
	return c
}

func (c *client) reply() string {
	c.t.Helper()
	all, err := readReply(c.r)
	if err != nil {
		c.t.Fatalf("read: %v after %q", err, all)
	}
	return all
}

// readReply returns the bytes of one RESP2 or RESP3 reply, and checks that it is well formed.
func readReply(r *bufio.Reader) (string, error) {
	head, err := r.ReadString('\n')
	if err != nil {
		return head, err
	}
	kind, rest := head[0], strings.TrimSuffix(head[1:], "\r\n")
	if strings.ContainsAny(rest, "\r\n") || !strings.HasSuffix(head, "\r\n") {
		return head, fmt.Errorf("bad line %q", head)
	}
	if kind == '+' || kind == '-' || kind == ',' || (kind == '_' && rest == "") {
		return head, nil
	}
	n, err := strconv.Atoi(rest)
	if err != nil || n < -1 && kind != ':' {
		return head, fmt.Errorf("bad head %q", head)
	}
	switch kind {
	case ':':
		return head, nil
	case '$', '=':
		return readBulk(r, head, n)
	case '%':
		n *= 2
	case '*', '~', '>':
	default:
		return head, fmt.Errorf("bad head %q", head)
	}
	all := head
	for range n {
		part, err := readReply(r)
		if all += part; err != nil {
			return all, err
		}
	}
	return all, nil
}

func readBulk(r *bufio.Reader, head string, n int) (string, error) {
	if n < 0 {
		return head, nil
	}
	b := make([]byte, n+2)
	if _, err := io.ReadFull(r, b); err != nil {
		return head, err
	}
	if string(b[n:]) != "\r\n" {
		return head, fmt.Errorf("bulk ends with %q", b[n:])
	}
	return head + string(b), nil
}

func (c *client) do(words ...string) string {
	c.t.Helper()
	return c.send(words...).reply()
}

// readToEOF waits for the server to close the connection, and returns the unread bytes.
func (c *client) readToEOF() string {
	c.t.Helper()
	output, err := io.ReadAll(c.r)
	var timeout net.Error
	if errors.As(err, &timeout) && timeout.Timeout() {
		c.t.Fatalf("connection is still open after %q", output)
	}
	return string(output)
}

// newTestConn returns a connection that is not being served, for testing a single step.
func newTestConn(change ...func(*Config)) *conn {
	return New(newFake(), testConfig(change...)).admit(socket.New(&replayConn{}, nil))
}
