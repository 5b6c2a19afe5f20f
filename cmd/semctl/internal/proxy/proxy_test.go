package proxy

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/client/semhttp"
	tcpproxy "github.com/semserver/semserver/internal/testing/proxy"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/internal/wire"
	"github.com/semserver/semserver/semservertest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fixture is a proxy under the semaphore "s" of capacity 1, with an in-memory semserver.
type fixture struct {
	*testing.T
	client  *client.Client
	log     testutil.LogBuffer
	addr    string
	monitor string
	signal  func()       // begins the drain
	stop    func() error // begins the drain, and waits for its end
}

func start(t *testing.T, upstream http.HandlerFunc, change ...func(*Config)) *fixture {
	t.Parallel()
	f := &fixture{T: t, client: connect(t, semservertest.Start(t))}
	check(t, f.client.Create(t.Context(), "s", 1, client.CreateOptions{}))
	server := httptest.NewServer(upstream)
	t.Cleanup(server.Close)

	config := Config{
		Client:         f.client,
		Logger:         slog.New(slog.NewTextHandler(&f.log, nil)),
		Upstream:       must(url.Parse(server.URL)),
		Limits:         []semhttp.Limit{{Name: "s"}},
		KeepHost:       true,
		CallerTimeout:  time.Hour,
		HangUpTimeout:  time.Hour,
		MaxBufferBytes: 64 << 20,
	}
	for _, change := range change {
		change(&config)
	}

	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	monitor := must(net.Listen("tcp", "127.0.0.1:0"))
	f.addr = listener.Addr().String()
	f.monitor = monitor.Addr().String()

	ctx, cancel := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- New(config).Serve(ctx, listener, monitor) }()
	f.signal = cancel
	f.stop = sync.OnceValue(func() error {
		cancel()
		return <-served
	})
	t.Cleanup(func() { check(t, f.stop()) })
	return f
}

func connect(t *testing.T, addr string) *client.Client {
	c := must(client.New(client.Config{Addrs: []string{addr}, RetryTimeout: -1, Logger: slog.New(slog.DiscardHandler)}))
	t.Cleanup(func() { c.Close() })
	return c
}

// conn is a connection on which a test writes HTTP/1 by hand.
type conn struct {
	net.Conn
	t      *testing.T
	reader *bufio.Reader
}

func dial(t *testing.T, addr string) *conn {
	socket := must(net.Dial("tcp", addr))
	t.Cleanup(func() { socket.Close() })
	check(t, socket.SetDeadline(time.Now().Add(testutil.Timeout)))
	return &conn{Conn: socket, t: t, reader: bufio.NewReader(socket)}
}

// request writes the head of a request, which starts with a line such as "GET /".
func (c *conn) request(line string, headers ...string) *conn {
	lines := slices.Concat([]string{line + " HTTP/1.1", "Host: proxy.test"}, headers, []string{"", ""})
	return c.write(strings.Join(lines, "\r\n"))
}

func (c *conn) write(text string) *conn {
	must(io.WriteString(c.Conn, text))
	return c
}

func (c *conn) response() *http.Response {
	c.t.Helper()
	resp, err := http.ReadResponse(c.reader, nil)
	check(c.t, err)
	return resp
}

// want checks the status of the next response, and that its body contains a text.
func (c *conn) want(status int, text string) *http.Response {
	c.t.Helper()
	resp := c.response()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != status || !strings.Contains(string(body), text) {
		c.t.Fatalf("got %d %q (error: %v), want %d with %q", resp.StatusCode, body, err, status, text)
	}
	return resp
}

// wantClosed reads until the proxy closes the connection.
func (c *conn) wantClosed() {
	c.t.Helper()
	_, err := io.Copy(io.Discard, c.reader)
	check(c.t, err)
}

// send sends the head of a request to the proxy, on a new connection.
func (f *fixture) send(line string, headers ...string) *conn {
	return dial(f.T, f.addr).request(line, headers...)
}

func (f *fixture) occupy() *client.Permit {
	p := must(f.client.Acquire(f.Context(), "s"))
	f.Cleanup(func() { _ = p.Release() })
	return p
}

// await waits until a field of SEM.INFO has the given value.
func (f *fixture) await(field string, want int64) {
	f.Helper()
	testutil.Until(f, fmt.Sprint(field, " is ", want), func() bool {
		return maps.Collect(must(f.client.Info(f.Context(), "s")).Fields())[field].(int64) == want
	})
}

// awaitMetric waits for a line of /metrics, given without the prefix.
func (f *fixture) awaitMetric(line string) {
	f.Helper()
	testutil.Until(f, "the metrics have "+line, func() bool {
		c := dial(f.T, f.monitor).request("GET /metrics")
		defer c.Close()
		return strings.Contains(string(must(io.ReadAll(c.response().Body))), "\nsemctl_proxy_"+line+"\n")
	})
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantNext(t *testing.T, r io.Reader, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(r, got); err != nil || string(got) != want {
		t.Fatalf("read %q (error: %v), want %q", got, err, want)
	}
}

// describe is an upstream that replies with the request that it got.
func describe(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	fmt.Fprintf(w, "%s %s\nHost: %s\r\n", r.Method, r.RequestURI, r.Host)
	r.Header.Write(w)
	r.Trailer.Write(w)
	w.Write(body)
}

// stream is an upstream that sends "first", and then "last" when finish is closed.
func stream(finish <-chan struct{}, header http.Header) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		for name, values := range header {
			w.Header()[name] = values
		}
		fmt.Fprint(w, "first")
		w.(http.Flusher).Flush()
		select {
		case <-finish:
			fmt.Fprint(w, "last")
		case <-r.Context().Done():
		}
	}
}

// upgraded is an upstream that switches protocols, and then passes the connection to serve.
func upgraded(serve func(net.Conn)) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		socket, _, _ := http.NewResponseController(w).Hijack()
		defer socket.Close()
		fmt.Fprint(socket, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		serve(socket)
	}
}

func (f *fixture) upgrade() *conn {
	c := f.send("GET /", "Connection: Upgrade", "Upgrade: websocket")
	c.want(http.StatusSwitchingProtocols, "")
	return c
}

// withFullBuffer makes the proxy forward a body from its second byte on, as it does a large one after 8 MiB.
func withFullBuffer(c *Config) { c.MaxBufferBytes = 1 }

func echo(socket net.Conn) { io.Copy(socket, socket) }

func TestRequestReachesTheUpstreamUnchanged(t *testing.T) {
	f := start(t, describe, func(c *Config) { c.Upstream.Path = "/base" })

	c := f.send("POST /a%2Fb?x=1;y=2", "Content-Length: 4", "X-Forwarded-For: 10.0.0.7", "X-Forwarded-Proto: https").write("body")

	got := string(must(io.ReadAll(c.response().Body)))
	for _, want := range []string{
		"POST /base/a%2Fb?x=1;y=2\n", "X-Forwarded-For: 10.0.0.7, 127.0.0.1\r\n", "X-Forwarded-Proto: https\r\n",
		"\nHost: proxy.test\r\n", "X-Forwarded-Host: proxy.test\r\n", "\nbody",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the upstream got %q, want %q in it", got, want)
		}
	}
	c.request("GET /again").want(http.StatusOK, "GET /base/again")
	f.awaitMetric(`requests_total{result="granted"} 2`)
	f.awaitMetric(`upstream_responses_total{code="200"} 2`)
}

func TestEscapedSlashSurvivesBesideAnInvalidByte(t *testing.T) {
	start(t, describe).send("GET /a%2Fb|ä").want(http.StatusOK, "GET /a%2Fb%7C%C3%A4\n")
}

func TestVendorGetsItsOwnHostAndNoForwardedHeaders(t *testing.T) {
	f := start(t, describe, func(c *Config) { c.KeepHost = false })

	got := string(must(io.ReadAll(f.send("GET /").response().Body)))

	if !strings.Contains(got, "\nHost: 127.0.0.1:") || strings.Contains(got, "Forwarded") {
		t.Errorf("the upstream got %q", got)
	}
}

func TestCallersHostCannotSteerAForwardProxy(t *testing.T) {
	if honorsProxyVariables(&Config{Upstream: must(url.Parse("http://app:8000")), KeepHost: true}) {
		t.Error("the transport honors HTTP_PROXY")
	}
}

func TestPathCannotLeaveThatOfTheUpstream(t *testing.T) {
	f := start(t, describe, func(c *Config) { c.Upstream.Path = "/base" })

	for _, path := range []string{"/../admin", "/a/%2e%2E/../admin", "/..%2fadmin", "/..;/admin", `/..\admin`, "/.."} {
		f.send("GET "+path).want(http.StatusBadRequest, "the path must not contain")
	}
	f.send("GET /a..b/...?x=/../").want(http.StatusOK, "GET /base/a..b/...?x=/../")
}

func TestUpstreamOverTLS(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Proto) }))
	server.EnableHTTP2 = true
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.StartTLS()
	t.Cleanup(server.Close)
	useTLS := func(c *Config) { c.Upstream = must(url.Parse(server.URL)) }

	t.Run("trusted", func(t *testing.T) {
		f := start(t, describe, useTLS, func(c *Config) {
			c.UpstreamCA = x509.NewCertPool()
			c.UpstreamCA.AddCert(server.Certificate())
		})
		f.send("GET /").want(http.StatusOK, "HTTP/2.0")
	})
	t.Run("not trusted", func(t *testing.T) {
		f := start(t, describe, useTLS)
		f.send("GET /").want(http.StatusBadGateway, `"code":"UPSTREAM"`)
		f.await("releases", 1)
		f.awaitMetric("upstream_errors_total 1")
		if f.log.Count("unknown authority") != 1 {
			t.Errorf("the log does not name the cause:\n%s", &f.log)
		}
	})
}

func TestStreamsPassUnbuffered(t *testing.T) {
	headers := map[string]http.Header{
		"events":       {"Content-Type": {"text/event-stream"}},
		"chunked":      {},
		"known length": {"Content-Length": {"9"}},
	}
	for name, header := range headers {
		t.Run(name, func(t *testing.T) {
			finish := make(chan struct{})
			f := start(t, stream(finish, header))

			body := f.send("GET /").response().Body
			wantNext(t, body, "first")
			f.await("in_use", 1)
			f.awaitMetric("active_requests 1")

			close(finish)
			wantNext(t, body, "last")
			f.await("releases", 1)
		})
	}
}

func TestUpstreamMayAnswerBeforeTheBodyEnds(t *testing.T) {
	f := start(t, func(w http.ResponseWriter, r *http.Request) {
		http.NewResponseController(w).EnableFullDuplex()
		fmt.Fprint(w, "first")
		w.(http.Flusher).Flush()
		io.Copy(w, r.Body)
	}, withFullBuffer)
	c := f.send("POST /", "Transfer-Encoding: chunked").write("2\r\nab\r\n")

	resp := c.response()
	wantNext(t, resp.Body, "first")
	c.write("2\r\ncd\r\n0\r\n\r\n")
	wantNext(t, resp.Body, "abcd")
	if !resp.Close {
		t.Error("the connection is kept, although the body was unfinished when the response began")
	}
}

func TestResponseThatBreaksOffDoesNotLookComplete(t *testing.T) {
	f := start(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "first")
		w.(http.Flusher).Flush()
		panic(http.ErrAbortHandler)
	})

	if body, err := io.ReadAll(f.send("GET /").response().Body); err == nil {
		t.Errorf("got the complete body %q", body)
	}
	f.await("releases", 1)
	f.awaitMetric("upstream_errors_total 1")
}

func TestHTTP10CallerCanTellWhetherAStreamIsComplete(t *testing.T) {
	f := start(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, "first")
		w.(http.Flusher).Flush()
		if r.URL.Path == "/broken" {
			panic(http.ErrAbortHandler)
		}
	})

	dial(t, f.addr).write("GET / HTTP/1.0\r\n\r\n").want(http.StatusOK, "first")

	if got, err := io.ReadAll(dial(t, f.addr).write("GET /broken HTTP/1.0\r\n\r\n")); err == nil {
		t.Errorf("got the complete response %q", got)
	}
}

func TestEarlyResponseReachesACallerThatIsStillSending(t *testing.T) {
	sendLate := func(f *fixture) *conn {
		const size = 16 << 20
		c := f.send("POST /", fmt.Sprint("Content-Length: ", size)).write("ab")
		f.awaitMetric("wait_seconds_count 1")
		f.awaitMetric("active_requests 0")
		_, err := c.Write(make([]byte, size-2))
		check(f.T, err)
		return c
	}

	t.Run("without a permit", func(t *testing.T) {
		f := start(t, describe, withFullBuffer)
		f.occupy()
		sendLate(f).want(http.StatusTooManyRequests, `"code":"QUEUEFULL"`)
	})
	t.Run("from the proxy", func(t *testing.T) {
		f := start(t, describe, withFullBuffer, func(c *Config) { c.Upstream.Host = "127.0.0.1:1" })
		sendLate(f).want(http.StatusBadGateway, `"code":"UPSTREAM"`)
	})
	t.Run("from the upstream, in chunks", func(t *testing.T) {
		f := start(t, func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "too large", http.StatusRequestEntityTooLarge)
			w.(http.Flusher).Flush()
		}, withFullBuffer)
		sendLate(f).want(http.StatusRequestEntityTooLarge, "too large")
	})
}

func TestOnlyAWebSocketMayUpgrade(t *testing.T) {
	f := start(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "offer %q", r.Header.Get("Connection")+r.Header.Get("Upgrade"))
	})
	for _, protocols := range []string{"h2c", "websocket, h2c", "\xff", "websocket\r\nContent-Length: 1"} {
		f.send("POST /", "Connection: Upgrade", "Upgrade: "+protocols).write("x").want(http.StatusOK, `offer ""`)
	}
}

func TestRefusedSwitchClosesTheUpstreamsConnection(t *testing.T) {
	closed := make(chan struct{})
	f := start(t, upgraded(func(socket net.Conn) {
		echo(socket)
		close(closed)
	}))

	f.send("GET /").want(http.StatusBadGateway, `"code":"UPSTREAM"`)

	select {
	case <-closed:
	case <-time.After(testutil.Timeout):
		t.Error("the connection is still open")
	}
}

func TestOddRequestsGet400(t *testing.T) {
	f := start(t, describe, func(c *Config) { c.Exempt = []string{"/health"} })

	for _, line := range []string{"GET x:http://other/admin", "OPTIONS *", "CONNECT other:80", "CONNECT /health"} {
		f.send(line).want(http.StatusBadRequest, "only requests for a path")
	}
	f.send("GET /", slices.Repeat([]string{"A: b"}, maxHeaderFields+1)...).want(http.StatusBadRequest, "header fields")
	f.await("grants_immediate", 0)

	f.send("GET http://other/path").want(http.StatusOK, "GET /path")
}

func TestCallersCannotUseUpTheFileDescriptors(t *testing.T) {
	f := start(t, describe, func(c *Config) { c.FileLimit = 8 })
	var accepted []*conn
	for range 3 {
		c := f.send("GET /")
		c.want(http.StatusOK, "")
		accepted = append(accepted, c)
	}

	dial(t, f.addr).wantClosed()

	accepted[0].Close()
	testutil.Until(t, "the proxy accepts a connection again", func() bool {
		c := dial(t, f.addr)
		defer c.Close()
		io.WriteString(c, "GET / HTTP/1.0\r\n\r\n")
		_, err := http.ReadResponse(c.reader, nil)
		return err == nil
	})
}

func TestWebSocketHoldsThePermitUntilEitherSideLeaves(t *testing.T) {
	t.Run("caller", func(t *testing.T) {
		// The upstream ignores the end of its input.
		f := start(t, upgraded(func(socket net.Conn) {
			echo(socket)
			<-t.Context().Done()
		}))
		c := f.upgrade().write("hello")
		wantNext(t, c.reader, "hello")
		f.await("in_use", 1)

		c.Close()
		f.await("releases", 1)
	})
	t.Run("upstream", func(t *testing.T) {
		f := start(t, upgraded(func(net.Conn) {}))
		f.upgrade()
		f.await("releases", 1)
	})
}

func TestHangUpCanCancelTheUpstreamsRequest(t *testing.T) {
	arrived := make(chan struct{})
	canceled := make(chan struct{})
	f := start(t, func(_ http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		close(arrived)
		<-r.Context().Done()
		close(canceled)
	}, func(c *Config) { c.HangUpTimeout = 0 })
	const size = 1 << 20
	c := f.send("POST /", fmt.Sprint("Content-Length: ", size)).write(strings.Repeat("x", size))
	<-arrived

	c.Close()

	f.await("releases", 1)
	<-canceled
	f.awaitMetric("upstream_errors_total 0")
	if f.log.Count("gave up") != 0 {
		t.Errorf("the proxy warns of a normal event:\n%s", &f.log)
	}
}

func TestRequestKeepsItsPermitAfterAHangUp(t *testing.T) {
	// abandon leaves a request at an upstream that begins its response when respond is closed, and never ends it.
	abandon := func(t *testing.T, respond <-chan struct{}, change ...func(*Config)) *fixture {
		arrived := make(chan struct{})
		f := start(t, func(w http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			close(arrived)
			select {
			case <-respond:
				stream(nil, nil)(w, r)
			case <-r.Context().Done():
			}
		}, change...)
		c := f.send("POST /", "Content-Length: 4").write("body")
		<-arrived
		c.Close()
		return f
	}

	t.Run("until the response begins", func(t *testing.T) {
		respond := make(chan struct{})
		f := abandon(t, respond, func(c *Config) { c.CallerTimeout = time.Second })
		if _, err := f.client.Acquire(t.Context(), "s", client.Wait(2*time.Second)); err == nil {
			t.Fatal("the permit was released while the upstream worked")
		}
		close(respond)
		f.await("releases", 1)
		f.awaitMetric("upstream_errors_total 0")
	})
	t.Run("until the timeout", func(t *testing.T) {
		f := abandon(t, nil, func(c *Config) { c.HangUpTimeout = time.Second })
		f.await("releases", 1)
		if f.log.Count("gave up on a request") != 1 {
			t.Errorf("the log does not tell:\n%s", &f.log)
		}
	})
	t.Run("until the permit is lost", func(t *testing.T) {
		f := abandon(t, nil, func(c *Config) { c.Limits[0].Options = []client.Option{client.Lease(3 * time.Second)} })
		must(f.client.Delete(t.Context(), "s", true))
		f.awaitMetric("lost_permits_total 1")
	})
	t.Run("beyond the end of a drain", func(t *testing.T) {
		f := abandon(t, nil, withOptions(client.Lease(3*time.Second)))
		check(t, f.stop())
		f.await("expirations", 1)
	})
}

func TestGetWithABrokenBodyKeepsItsPermit(t *testing.T) {
	tests := map[string]struct{ header, start, rest string }{
		"cut off":   {"Content-Length: 3", "xy", ""},
		"malformed": {"Transfer-Encoding: chunked", "2\r\nxy\r\n", "no size\r\n"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			arrived := make(chan struct{})
			f := start(t, func(w http.ResponseWriter, _ *http.Request) {
				close(arrived)
				time.Sleep(200 * time.Millisecond) // the work, which ignores the body
				w.Header().Set("Connection", "close")
			}, withEstimate, withFullBuffer)
			f.setBudget(50_000)

			c := f.send("GET /", test.header).write(test.start)
			<-arrived
			c.write(test.rest).Close()

			// The proxy sees the response only if it has kept the request.
			f.awaitMetric(`upstream_responses_total{code="200"} 1`)
			f.wantCost(1, estimate)
		})
	}
}

func TestWaitingCallersWithLongPromptsLeave(t *testing.T) {
	const callers, size = 20, 40_000
	f := start(t, describe)
	f.occupy()
	var conns []*conn
	for range callers {
		conns = append(conns, f.send("POST /", fmt.Sprint("Content-Length: ", size)).write(strings.Repeat("x", size)))
	}
	f.await("waiters", callers)

	for _, c := range conns {
		c.Close()
	}

	f.await("waiters", 0)
	f.awaitMetric(fmt.Sprint(`requests_total{result="canceled"} `, callers))
}

func TestLostPermitEndsTheRequest(t *testing.T) {
	shortLease := func(c *Config) { c.Limits[0].Options = []client.Option{client.Lease(3 * time.Second)} }
	takeAway := func(f *fixture) {
		f.await("in_use", 1)
		must(f.client.Delete(f.Context(), "s", true))
	}

	t.Run("before the response", func(t *testing.T) {
		f := start(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, shortLease)
		c := f.send("GET /")
		takeAway(f)
		c.want(http.StatusServiceUnavailable, `"code":"NOTHELD"`)
		f.awaitMetric("lost_permits_total 1")
	})
	t.Run("while the caller's body is stalled", func(t *testing.T) {
		f := start(t, describe, shortLease, withFullBuffer)
		c := f.send("POST /", "Content-Length: 100").write("start")
		takeAway(f)
		c.want(http.StatusServiceUnavailable, `"code":"NOTHELD"`)
		c.wantClosed()
	})
	t.Run("in a stream", func(t *testing.T) {
		f := start(t, stream(nil, nil), shortLease)
		resp := f.send("GET /").response()
		takeAway(f)
		if _, err := io.ReadAll(resp.Body); err != io.ErrUnexpectedEOF { //nolint:errorlint // not wrapped
			t.Errorf("the stream ended with %v", err)
		}
	})
	t.Run("in a WebSocket", func(t *testing.T) {
		f := start(t, upgraded(echo), shortLease)
		c := f.upgrade()
		takeAway(f)
		must(io.ReadAll(c.reader))
	})
}

func TestPermitLostInAnOutageIsReleasedOnlyIfTheUpstreamStops(t *testing.T) {
	type scenario struct{ streams, cancelOnHangUp, neverConnects bool }

	// outage cuts the proxy off from semserver until a request has lost its permit. The server still has the grant afterwards.
	outage := func(t *testing.T, s scenario) *fixture {
		addr := semservertest.Start(t)
		direct := connect(t, addr)
		check(t, direct.Create(t.Context(), "s", 1, client.CreateOptions{}))
		link := must(tcpproxy.Start(addr))
		t.Cleanup(func() { link.Close() })

		arrived := make(chan struct{})
		f := start(t, func(w http.ResponseWriter, r *http.Request) {
			close(arrived)
			if s.streams {
				stream(nil, nil)(w, r)
			}
			<-r.Context().Done()
		}, func(c *Config) {
			c.Client = connect(t, link.Addr)
			c.Limits[0].Options = []client.Option{client.Lease(3 * time.Second)}
			if s.cancelOnHangUp {
				c.HangUpTimeout = 0
			}
			if s.neverConnects {
				c.Upstream = stalledUpstream(t, arrived)
			}
		})
		f.client = direct

		c := f.send("GET /")
		<-arrived
		if s.streams {
			c.response()
		}

		// A cluster's leases stand still while it is down. This server keeps running, so extend the lease instead.
		link.Shut()
		for holder, err := range direct.Holders(t.Context(), "s") {
			check(t, err)
			must(direct.Renew(t.Context(), "s", holder.Holder, holder.Token, time.Hour))
		}
		f.awaitMetric("lost_permits_total 1")

		link.Restore()
		f.awaitReadyz(http.StatusOK, "ok")
		return f
	}

	t.Run("before the response", func(t *testing.T) {
		f := outage(t, scenario{})
		_, err := f.client.Acquire(t.Context(), "s", client.Wait(2*time.Second))
		if !errors.Is(err, client.ErrNoPermit) {
			t.Errorf("an acquire beside the upstream's work returned %v, want no permit", err)
		}
	})
	t.Run("in a stream", func(t *testing.T) {
		outage(t, scenario{streams: true}).await("releases", 1)
	})
	t.Run("without a HangUpTimeout", func(t *testing.T) {
		outage(t, scenario{cancelOnHangUp: true}).await("releases", 1)
	})
	t.Run("before the upstream is connected", func(t *testing.T) {
		outage(t, scenario{neverConnects: true}).await("releases", 1)
	})
}

func TestLowerMaxHoldQuarantinesThePermitUnlessTheUpstreamStops(t *testing.T) {
	for field, hangUpTimeout := range map[string]time.Duration{"quarantined": time.Hour, "releases": 0} {
		t.Run(field, func(t *testing.T) {
			arrived := make(chan struct{})
			f := start(t, func(_ http.ResponseWriter, r *http.Request) {
				close(arrived)
				<-r.Context().Done()
			}, func(c *Config) {
				c.Limits[0].Options = []client.Option{client.Lease(3 * time.Second)}
				c.HangUpTimeout = hangUpTimeout
			})
			c := f.send("GET /")
			<-arrived

			lower := client.Settings{MaxHold: new(100 * time.Millisecond), Quarantine: new(time.Hour)}
			must(f.client.Resize(t.Context(), "s", 1, lower))
			c.want(http.StatusServiceUnavailable, "")
			f.await(field, 1)
		})
	}
}

// stalledUpstream returns an upstream that never finishes its TLS handshake. It closes begun when the only one begins.
func stalledUpstream(t *testing.T, begun chan<- struct{}) *url.URL {
	server := httptest.NewUnstartedServer(nil)
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		close(begun)
		<-t.Context().Done()
		return nil, t.Context().Err()
	}}
	server.StartTLS()
	t.Cleanup(server.Close)
	return must(url.Parse(server.URL))
}

func TestCallerThatSendsNoBodyGetsNoPermit(t *testing.T) {
	f := start(t, describe, func(c *Config) { c.CallerTimeout = time.Second })

	c := f.send("POST /", "Content-Length: 100")

	c.want(http.StatusBadRequest, "cannot read the body")
	c.wantClosed()
	f.await("grants_immediate", 0)
}

func TestCallerThatTricklesItsBodyIsDisconnected(t *testing.T) {
	f := start(t, describe, func(c *Config) { c.CallerTimeout = time.Second })

	c := f.send("POST /", "Content-Length: 1000")
	for range 300 {
		if _, err := c.Write([]byte("x")); err != nil {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
	t.Error("the proxy still reads the body")
}

func TestCallerThatStallsLosesItsPermit(t *testing.T) {
	impatient := func(c *Config) { c.CallerTimeout = time.Second }

	t.Run("sending", func(t *testing.T) {
		f := start(t, describe, impatient, withFullBuffer)
		c := f.send("POST /", "Content-Length: 100").write("start")
		f.await("releases", 1)
		c.wantClosed()
	})
	t.Run("reading", func(t *testing.T) {
		f := start(t, func(w http.ResponseWriter, r *http.Request) {
			for r.Context().Err() == nil {
				w.Write(make([]byte, 1<<16))
			}
		}, impatient)
		f.send("GET /")
		f.await("releases", 1)
	})
	t.Run("but not one that waits for a slow upstream", func(t *testing.T) {
		f := start(t, func(w http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			time.Sleep(1500 * time.Millisecond)
			fmt.Fprint(w, "done")
		}, impatient)
		f.send("POST /", "Content-Length: 4").write("body").want(http.StatusOK, "done")
	})
}

func TestCallerCannotForgeOrRemoveTheToken(t *testing.T) {
	f := start(t, describe, func(c *Config) {
		c.Exempt = []string{"/health"}
		check(t, c.Client.Create(t.Context(), "second", 3, client.CreateOptions{}))
		c.Limits = append(c.Limits, semhttp.Limit{Name: "second", Options: []client.Option{client.Permits(2)}})
	})
	send := func() string {
		c := f.send("POST /", "Sem-Token: forged", "sem_token: forged", "SEM-SLOT-3: forged", "Connection: Sem-Token, Sem-Slot",
			"Transfer-Encoding: chunked", "Trailer: Sem-Token")
		c.write("0\r\nSem-Token: forged\r\n\r\n")
		return string(must(io.ReadAll(c.response().Body)))
	}

	got := send()

	first := must(f.client.Info(t.Context(), "s")).LastToken
	second := must(f.client.Info(t.Context(), "second")).LastToken
	want := fmt.Sprintf("Sem-Slot: 0\nSem-Slot-1: 0\nSem-Slot-2: 0\nSem-Slots: 0\nSem-Slots-1: 0\nSem-Slots-2: 0-1\n"+
		"Sem-Token: %d\nSem-Token-1: %[1]d\nSem-Token-2: %d\n", first, second)
	if !strings.Contains(strings.ReplaceAll(got, "\r", ""), want) || strings.Contains(got, "forged") {
		t.Errorf("the upstream got:\n%s\nwant:\n%s", got, want)
	}

	got = string(must(io.ReadAll(f.send("GET /health", "Sem-Token: forged").response().Body)))
	if strings.Contains(strings.ToLower(got), "sem") {
		t.Errorf("for an exempt path, the upstream got:\n%s", got)
	}
}

func TestOnlyTheExactPathIsExempt(t *testing.T) {
	f := start(t, describe, func(c *Config) {
		c.Exempt = []string{"/health"}
		c.Wait = -1
	})
	f.occupy()

	f.send("GET /health?verbose").want(http.StatusOK, "GET /health?verbose")
	for _, path := range []string{"/health/", "/health/../v1", "/%68ealth", "//health", "/health;x", "/v1?/health"} {
		f.send("GET "+path).want(http.StatusTooManyRequests, "NOPERMIT")
	}
	f.awaitMetric(`requests_total{result="exempt"} 1`)
	f.awaitMetric(`requests_total{result="nopermit"} 6`)
}

func TestRequestInTheBodyOfAGetNeedsAPermit(t *testing.T) {
	const smuggled = "GET /work HTTP/1.1\r\nHost: app\r\n\r\n"
	f := start(t, describe, func(c *Config) {
		c.Exempt = []string{"/health"}
		c.Wait = -1
	})
	other := f.occupy()

	f.send("GET /health", fmt.Sprint("Content-Length: ", len(smuggled))).write(smuggled).want(http.StatusTooManyRequests, "NOPERMIT")
	f.send("GET /health", "Transfer-Encoding: chunked").write("0\r\n\r\n").want(http.StatusTooManyRequests, "NOPERMIT")

	// With a permit, the upstream is told to read no further request.
	check(t, other.Release())
	f.send("GET /health", fmt.Sprint("Content-Length: ", len(smuggled))).write(smuggled).want(http.StatusOK, "Connection: close")
}

func TestUpstreamCannotMistakeAnotherHeaderForTheTenant(t *testing.T) {
	f := start(t, describe, withHeaders)

	c := f.send("GET /", "X-Tenant: acme", "X_Tenant: forged", "x_forwarded-for: forged", "Api_key: kept")

	got := string(must(io.ReadAll(c.response().Body)))
	if strings.Contains(got, "forged") || !strings.Contains(got, "X-Tenant: acme") || !strings.Contains(got, "kept") {
		t.Errorf("the upstream got %q", got)
	}
}

func withHeaders(c *Config) {
	c.Headers = Headers{Group: "X-Tenant", Priority: "X-Priority", Cost: "X-Cost"}
}

// waiter waits until one request is in the queue, and returns it.
func (f *fixture) waiter() client.WaiterInfo {
	f.await("waiters", 1)
	for waiter, err := range f.client.Waiters(f.Context(), "s") {
		return must(waiter, err)
	}
	panic("the waiter has left")
}

func TestHeadersOverrideTheDefaults(t *testing.T) {
	f := start(t, describe, withHeaders, func(c *Config) { c.Limits[0].Options = []client.Option{client.Group("guest"), client.Cost(5)} })
	f.occupy()

	c := f.send("GET /secret", "X-Tenant: acme", "X-Priority: 30s", "X-Cost: 1200")
	if w := f.waiter(); w.Group != "acme" || w.Priority != 30*time.Second || w.Cost != 1200 || w.Label != "GET from 127.0.0.1" {
		t.Errorf("with headers: %+v", w)
	}
	f.awaitMetric("waiting_requests 1")
	c.Close()
	f.await("waiters", 0)
	f.awaitMetric(`requests_total{result="canceled"} 1`)
	f.awaitMetric("waiting_requests 0")

	f.send("GET /")
	if w := f.waiter(); w.Group != "guest" || w.Priority != 0 || w.Cost != 5 {
		t.Errorf("without headers: %+v", w)
	}
}

func TestGroupIsTheHashOfAKeyHoweverItIsSpelled(t *testing.T) {
	f := start(t, describe, func(c *Config) {
		c.Headers = Headers{Group: "Authorization", HashGroup: true}
		c.Wait = -1
	})
	const group = "ba7816bf8f01cfea" // the start of the test vector for "abc" in FIPS 180-2
	check(t, f.client.SetGroup(t.Context(), "s", group, client.GroupOverride{Limit: new(int64(0))}))

	for _, value := range []string{"Bearer abc", "bearer abc", "BEARER  abc", "Bearer\tabc", "Token abc", "abc"} {
		f.send("GET /", "Authorization: "+value).want(http.StatusTooManyRequests, `"wait_reason":"group_limit"`)
	}
	f.send("GET /", "Authorization: Bearer ABC").want(http.StatusOK, "")
}

func TestGroupOfAHostIgnoresItsSpelling(t *testing.T) {
	f := start(t, describe, func(c *Config) { c.Headers = Headers{Group: "Host"} })
	f.occupy()

	dial(t, f.addr).write("GET / HTTP/1.1\r\nHost: ACME.test.:81\r\n\r\n")

	if got := f.waiter().Group; got != "acme.test" {
		t.Errorf("group = %q", got)
	}
}

func TestBadHeadersGet400(t *testing.T) {
	f := start(t, describe, withHeaders)
	for header, message := range map[string]string{
		"X-Tenant: a\r\nX-Tenant: b":             "header X-Tenant is given twice",
		"X-Tenant: " + strings.Repeat("x", 2000): "header X-Tenant must be at most 1024 bytes",
		"X-Priority: 5":                          "header X-Priority must be a duration from 0s to 24h",
		"X-Priority: -1s":                        "header X-Priority must be a duration",
		"X-Cost: 0":                              "header X-Cost must be an integer from 1",
		"X-Cost: 9223372036854775807":            "header X-Cost must be an integer from 1",
	} {
		f.send("GET /", header).want(http.StatusBadRequest, message)
	}
	f.await("grants_immediate", 0)
}

func TestErrorsHaveTheFormOfTheHTTPAPI(t *testing.T) {
	f := start(t, describe, func(c *Config) { c.Wait = -1 })
	must(f.client.Pause(t.Context(), "s", time.Hour))

	decoder := json.NewDecoder(f.send("GET /").response().Body)
	decoder.DisallowUnknownFields()
	var got wire.Failure
	check(t, decoder.Decode(&got))

	if e := got.Error; e.Code != "NOPERMIT" || e.Message == "" || e.WaitReason != "pause" || e.RetryAfterMS <= 0 {
		t.Errorf("got %+v", e)
	}
}

func TestOutage(t *testing.T) {
	t.Run("fails", func(t *testing.T) {
		f := start(t, describe, func(c *Config) { c.Client = connect(t, "127.0.0.1:1") })
		f.send("GET /").want(http.StatusServiceUnavailable, `"code":"UNAVAILABLE"`)
		dial(t, f.monitor).request("GET /readyz").want(http.StatusServiceUnavailable, "no connection to semserver")
		dial(t, f.monitor).request("GET /livez").want(http.StatusOK, "ok")
	})
	t.Run("fails open", func(t *testing.T) {
		f := start(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprintf(w, "token %q", r.Header.Get("Sem-Token")) }, func(c *Config) {
			c.Client = connect(t, "127.0.0.1:1")
			c.Limits[0].Options = []client.Option{client.FailOpen()}
			c.FailsOpen = true
		})
		f.send("GET /", "Sem-Token: 7").want(http.StatusOK, `token ""`)
		f.awaitMetric(`requests_total{result="failed_open"} 1`)
		f.awaitReadyz(http.StatusOK, "ok")
	})
}

func TestDrainFinishesAcceptedRequests(t *testing.T) {
	finish := make(chan struct{})
	f := start(t, stream(finish, nil), func(c *Config) { c.DrainTimeout = time.Hour })
	running := f.send("GET /")
	f.await("in_use", 1)
	waiting := f.send("GET /")
	f.await("waiters", 1)
	f.awaitReadyz(http.StatusOK, "ok")

	f.signal()

	testutil.Until(t, "the proxy refuses connections", func() bool {
		socket, err := net.Dial("tcp", f.addr)
		if err == nil {
			socket.Close()
		}
		return err != nil
	})
	dial(t, f.monitor).request("GET /readyz").want(http.StatusServiceUnavailable, "shutting down")
	close(finish)
	running.want(http.StatusOK, "firstlast")
	waiting.want(http.StatusOK, "firstlast")
	check(t, f.stop())
	f.await("releases", 2)
}

func TestDrainRejectsWaitersAndThenEndsTheRest(t *testing.T) {
	f := start(t, upgraded(echo), func(c *Config) { c.DrainTimeout = 2 * time.Second })
	running := f.upgrade()
	waiting := f.send("GET /")
	uploading := f.send("POST /", "Content-Length: 100").write("start")
	f.awaitMetric("waiting_requests 2")

	f.signal()

	uploading.want(http.StatusServiceUnavailable, `"code":"SHUTDOWN"`)
	waiting.want(http.StatusServiceUnavailable, `"code":"SHUTDOWN"`)
	must(io.ReadAll(running.reader))
	check(t, f.stop())
	f.await("releases", 1)
	f.await("waiters", 0)
	if f.log.Count("outlast --drain-timeout") != 1 {
		t.Errorf("the drain did not wait for the WebSocket:\n%s", &f.log)
	}
}
