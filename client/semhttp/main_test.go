package semhttp

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semservertest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fixture is an in-memory semserver with the semaphores "s" and "other" of capacity 1, and a Limiter for "s".
type fixture struct {
	*testing.T
	client  *client.Client
	limiter *Limiter
}

func setup(t *testing.T, options ...client.Option) *fixture {
	t.Parallel()
	f := &fixture{T: t, client: connect(t, semservertest.Start(t))}
	f.limiter = &Limiter{Client: f.client, Limits: Always("s", options...)}
	for _, name := range []string{"s", "other"} {
		wantErr(t, f.client.Create(t.Context(), name, 1, client.CreateOptions{}), nil)
	}
	return f
}

func connect(t *testing.T, addr string) *client.Client {
	c, err := client.New(client.Config{Addrs: []string{addr}, RetryTimeout: -1, Logger: slog.New(slog.DiscardHandler)})
	wantErr(t, err, nil)
	t.Cleanup(func() { c.Close() })
	return c
}

// serve starts an HTTP server.
func (f *fixture) serve(handler http.Handler) *httptest.Server {
	server := httptest.NewServer(handler)
	f.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return server
}

// serveLimited starts an HTTP server behind the Limiter.
func (f *fixture) serveLimited(handler http.HandlerFunc) *httptest.Server {
	return f.serve(f.limiter.Handler(handler))
}

// occupy takes the permit of a semaphore.
func (f *fixture) occupy(name string) *client.Permit {
	p, err := f.client.Acquire(f.Context(), name)
	wantErr(f, err, nil)
	f.Cleanup(func() { _ = p.Release() })
	return p
}

// takeAway releases the permit of a semaphore by force.
func (f *fixture) takeAway(name string) {
	for holder, err := range f.client.Holders(f.Context(), name) {
		wantErr(f, err, nil)
		_, err = f.client.Release(f.Context(), name, holder.Holder, client.AnyToken, client.ReleaseOptions{Force: true})
		wantErr(f, err, nil)
	}
}

func (f *fixture) info(name string) client.Info {
	f.Helper()
	info, err := f.client.Info(f.Context(), name)
	wantErr(f, err, nil)
	return info
}

// await waits until a field of SEM.INFO has the given value.
func (f *fixture) await(name, field string, want int64) {
	f.Helper()
	testutil.Until(f, fmt.Sprint(field, " of ", name, " is ", want), func() bool { return maps.Collect(f.info(name).Fields())[field] == want })
}

// awaitReleased waits until the permit of "s" is free, and checks that it did not expire.
func (f *fixture) awaitReleased() {
	f.Helper()
	f.await("s", "in_use", 0)
	wantEqual(f, "expirations", f.info("s").Counters.Expirations, 0)
}

// reservedBytes returns the memory that the Limiter counts for waiting bodies.
func (f *fixture) reservedBytes() int64 {
	f.limiter.buffers.mu.Lock()
	defer f.limiter.buffers.mu.Unlock()
	return f.limiter.buffers.total
}

// shortLease makes a client notice a forced release soon, and is still long enough for a loaded machine.
var shortLease = client.Lease(3 * time.Second)

// inOrder returns limits for the named semaphores.
func inOrder(names []string, options ...client.Option) func(*http.Request) ([]Limit, error) {
	var limits []Limit
	for _, name := range names {
		limits = append(limits, Limit{Name: name, Options: options})
	}
	return func(*http.Request) ([]Limit, error) { return limits, nil }
}

func get(ctx context.Context, c *http.Client, url string) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	return c.Do(r)
}

// rawConn is a connection on which a test writes HTTP/1 by hand.
type rawConn struct {
	net.Conn
	t      *testing.T
	reader *bufio.Reader
}

// send connects, and writes the start of a request.
func send(t *testing.T, server *httptest.Server, text string) *rawConn {
	conn, err := net.Dial("tcp", server.Listener.Addr().String())
	wantErr(t, err, nil)
	t.Cleanup(func() { conn.Close() })
	wantErr(t, conn.SetDeadline(time.Now().Add(testutil.Timeout)), nil)

	c := &rawConn{Conn: conn, t: t, reader: bufio.NewReader(conn)}
	c.write(text)
	return c
}

func (c *rawConn) write(text string) {
	c.t.Helper()
	_, err := io.WriteString(c.Conn, text)
	wantErr(c.t, err, nil)
}

func (c *rawConn) response() *http.Response {
	c.t.Helper()
	resp, err := http.ReadResponse(c.reader, nil)
	wantErr(c.t, err, nil)
	return resp
}

// Requests for send.
const (
	plainGet     = "GET / HTTP/1.1\r\nHost: test\r\n\r\n"
	chunkedStart = "POST / HTTP/1.1\r\nHost: test\r\nTransfer-Encoding: chunked\r\n\r\n"
	chunkedEnd   = "0\r\n\r\n"
)

func post(body string) string {
	return fmt.Sprintf("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
}

func chunk(data string) string { return fmt.Sprintf("%x\r\n%s\r\n", len(data), data) }

// stream is a handler that sends "first", and then "last" when finish is closed. It returns early if it is canceled.
func stream(finish <-chan struct{}) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, "first")
		w.(http.Flusher).Flush()
		select {
		case <-finish:
			fmt.Fprint(w, "last")
		case <-r.Context().Done():
		}
	}
}

func ok(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "ok") }

// wantNext reads len(want) bytes.
func wantNext(t *testing.T, r io.Reader, want string) {
	t.Helper()
	got := make([]byte, len(want))
	_, err := io.ReadFull(r, got)
	wantErr(t, err, nil)
	wantEqual(t, "bytes", string(got), want)
}

func readAll(t *testing.T, r io.Reader) string {
	t.Helper()
	body, err := io.ReadAll(r)
	wantErr(t, err, nil)
	return string(body)
}

func wantRejection(t *testing.T, resp *http.Response, status int, code string) {
	t.Helper()
	wantEqual(t, "status", resp.StatusCode, status)
	if body := readAll(t, resp.Body); !strings.Contains(body, `"code":"`+code+`"`) {
		t.Errorf("body = %s, want the code %s", body, code)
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
