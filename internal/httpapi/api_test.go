package httpapi

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/history"
	"github.com/semserver/semserver/internal/metrics"
	"github.com/semserver/semserver/internal/socket"
	"github.com/semserver/semserver/internal/testing/membackend"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server"
)

const (
	sem   = "/v1/semaphores/s"
	users = "user default on >secret >x:y ~* +@all\nuser viewer on >a:b ~s +@read\nuser worker on >w ~* +sem.acquire\n"
	admin = "Authorization: Bearer secret"
	view  = "Authorization: Bearer viewer:a:b"
	work  = "Authorization: Bearer worker:w"
)

// fixture is an API server with an in-memory backend and a limit of 8 connections.
type fixture struct {
	*testing.T
	semaphore.Backend
	api           *Server
	addr, aclFile string
	connect       func() net.Conn
	commands      *server.Server
	afterDo       atomic.Pointer[func()]
	backendCalls  atomic.Int64
	backendDelay  time.Duration
	from          string // the address of the next connections; only withFakeTime uses it
}

func (f *fixture) Do(requests []semaphore.Request) []semaphore.Reply {
	f.backendCalls.Add(1)
	time.Sleep(f.backendDelay)
	if hook := f.afterDo.Swap(nil); hook != nil {
		defer (*hook)()
	}
	return f.Backend.Do(requests)
}

// newFixture serves on a loopback port.
func newFixture(t *testing.T, acl string, options ...func(*Config)) *fixture {
	t.Helper()
	f := newUnconnectedFixture(t, acl, options...)
	f.listen()
	return f
}

// newTLSFixture serves HTTPS on a loopback port. Its clients offer HTTP/2.
func newTLSFixture(t *testing.T) *fixture {
	t.Helper()
	files := testutil.NewAuthority(t).Issue(t, "127.0.0.1")
	cert, err := tls.LoadX509KeyPair(files.Certificate, files.Key)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	f := newUnconnectedFixture(t, "", func(c *Config) { c.RequireTLS = true })
	go f.api.ServeTLS(l, func() *tls.Config { return &tls.Config{Certificates: []tls.Certificate{cert}} })
	t.Cleanup(func() {
		f.commands.Shutdown(context.Background())
		f.api.Shutdown(context.Background())
	})

	f.addr = l.Addr().String()
	f.connect = func() net.Conn {
		return tls.Client(dial(t, f.addr), &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2", "http/1.1"}})
	}
	return f
}

func (f *fixture) listen() {
	f.addr = serve(f.T, f.api)
	f.connect = func() net.Conn { return dial(f.T, f.addr) }
	f.Cleanup(func() { f.commands.Shutdown(context.Background()) })
}

// newUnconnectedFixture creates the semaphores s and t, each with one permit.
func newUnconnectedFixture(t *testing.T, acl string, options ...func(*Config)) *fixture {
	t.Helper()
	cfg := server.DefaultConfig()
	cfg.Logger = slog.New(slog.DiscardHandler)
	f := &fixture{T: t, Backend: membackend.New(t, cfg.Limits), aclFile: filepath.Join(t.TempDir(), "acl")}
	if acl != "" {
		os.WriteFile(f.aclFile, []byte(acl), 0o600)
		var err error
		if cfg.Users, err = server.OpenUsers(f.aclFile); err != nil {
			t.Fatal(err)
		}
	}
	for _, key := range []string{"s", "t"} {
		f.Do([]semaphore.Request{semaphore.Create{Key: key, Capacity: 1}})
	}

	registry := NewRegistry("test")
	cfg.Registerer = registry
	apiConfig := newConfig(new(backend).Ready, registry)
	apiConfig.MaxConns = 8
	apiConfig.Exporter = metrics.New(metrics.DefaultConfig(), apiConfig.Ready)
	apiConfig.History = history.New(history.Config{}, apiConfig.Exporter)
	for _, option := range options {
		option(&apiConfig)
	}
	go apiConfig.Exporter.ReadBackend(t.Context(), f, nil)

	s := New(apiConfig)
	f.commands = server.New(f, cfg)
	s.Attach(f.commands.Sessions(), f.commands, ClientPort{})
	f.api = s
	return f
}

// exchange is a request on its own connection.
type exchange struct {
	net.Conn
	t    *testing.T
	line string
}

// send sends a request, given as "METHOD path [body]".
func (f *fixture) send(line string, headers ...string) exchange {
	c := f.connect()
	parts := append(strings.SplitN(line, " ", 3), "")
	c.SetDeadline(time.Now().Add(testutil.Timeout))
	headers = append(headers, fmt.Sprint("Content-Length: ", len(parts[2])))
	fmt.Fprintf(c, "%s %s HTTP/1.0\r\n%s\r\n\r\n%s", parts[0], parts[1], strings.Join(headers, "\r\n"), parts[2])
	return exchange{c, f.T, fmt.Sprintf("%.100s %q", line, headers)}
}

// read returns the response's status, and its headers and body as text.
func (e exchange) read() (int, string) {
	e.t.Helper()
	var text strings.Builder
	r, err := http.ReadResponse(bufio.NewReader(io.TeeReader(e, &text)), nil)
	if err != nil {
		e.t.Fatalf("%s: %v", e.line, err)
	}
	io.Copy(io.Discard, r.Body)
	return r.StatusCode, text.String()
}

// want checks that the response contains the parts, except those that start with "!".
func (e exchange) want(status int, parts ...string) {
	e.t.Helper()
	got, text := e.read()
	ok := got == status
	for _, part := range parts {
		part, absent := strings.CutPrefix(part, "!")
		ok = ok && strings.Contains(text, part) != absent
	}
	if !ok {
		e.t.Errorf("%s: got %s\nwant %d with %q", e.line, text, status, parts)
	}
}

func (f *fixture) awaitUsage(inUse, waiters int64) {
	f.Helper()
	testutil.Until(f.T, fmt.Sprintf("%d in use and %d waiting", inUse, waiters), func() bool {
		info := f.Backend.Do([]semaphore.Request{semaphore.Inspect{Key: "s"}})[0].Value.(*semaphore.Info)
		return info.InUse == inUse && info.Waiters == waiters
	})
}

// queue lets the holder h take the permit, and queues the holders w0, w1 and so on.
func (f *fixture) queue(n int64) (polls []exchange) {
	f.Helper()
	f.send("POST "+sem+`/acquire {"holder":"h","persist":true}`, admin).want(200)
	for i := range n {
		polls = append(polls, f.send(fmt.Sprintf(`POST %s/acquire {"holder":"w%d","wait_ms":600000}`, sem, i), admin))
		f.awaitUsage(1, i+1)
	}
	return polls
}

func TestBadRequestsChangeNothing(t *testing.T) {
	f := newFixture(t, "")
	for request, message := range map[string]string{
		`/acquire {"wait":1}`:                             "the fields are: holder, owner,",
		`/acquire {"permits":"1"}`:                        "must be an integer",
		`/acquire {"permits":0}`:                          "PERMITS must be",
		`/acquire {"holder":1}`:                           "must be a string",
		`/acquire {"fresh":1}`:                            "true or false",
		`/acquire {} {}`:                                  "JSON object",
		`/acquire {"holder":"a",}`:                        "valid JSON object",
		`/acquire {"label":"\ud83d"}`:                     `\"label\" must be valid UTF-8`,
		`/acquire?wait_ms=1`:                              "unknown query parameter",
		`/acquire {"holder":"a","h\u006flder":"b"}`:       "given twice",
		`/release {}`:                                     "is required",
		`/resize {"capacity":2,"rate":5}`:                 "given together",
		`/resize {"capacity":2,"rate_period_ms":5}`:       "given together",
		"/acquire {}" + strings.Repeat(" ", maxBodyBytes): "longer than",
	} {
		f.send("POST "+sem+request).want(400, `"ERR"`, message)
	}
	f.send("POST "+sem+`/resize {"capacity":2,"rate":1,"rate_period_ms":1,"budget_burst":2}`).want(400, `needs \"budget\" and`)
	f.send("DELETE "+sem+"?force=true&force=false").want(400, "given twice")
	f.send("DELETE "+sem+"?force=yes").want(400, "true or false")
	f.send("DELETE "+sem+` {"force":true}`).want(400, "no body")
	f.send("GET "+sem+"/acquire").want(404, "NOROUTE")
	f.send("GET "+sem).want(200, `"in_use":0`, `"capacity":1`)
}

func TestTextMustBeUnicode(t *testing.T) {
	f := newFixture(t, "")
	requests := []string{
		`/acquire {"holder":"%s"}`, `/acquire {"owner":"%s"}`, `/acquire {"label":"%s"}`, `/acquire {"group":"%s"}`,
		`/renew {"holder":"%s"}`, `/release {"holder":"%s"}`, `/cancel {"holder":"%s"}`,
		`/pause {"duration_ms":1,"group":"%s"}`, `/groups {"group":"%s","limit":1}`,
	}
	invalid := []string{"m\xfcller", "\xed\xa0\x80", `m\udcfcller`, `\uD83D`, `\ud83d\u0041`, `\ude00\ud83d`, `\\\ud83d`, `\ud83d\ud83d\ude00`}
	for _, request := range requests {
		for _, text := range invalid {
			f.send("POST "+sem+fmt.Sprintf(request, text)).want(400, "must be valid UTF-8")
		}
	}

	// A client may send U+FFFD itself.
	for _, text := range []string{"müller", "\ufffd", `\ufffd`, `\ufffd\uD83D\ude00`, `\ufffd\\ud83d`, `\ufffd\ud7ff\ue000\n`} {
		body := fmt.Sprintf(`{"holder":"%s"}`, text)
		f.send("POST " + sem + "/acquire " + body).want(200)
		f.send("POST "+sem+"/release "+body).want(200, `"released":true`)
	}
}

func TestKeysCanContainAnyBytes(t *testing.T) {
	f := newFixture(t, "")
	for escaped, key := range map[string]string{"a%2Fholders": "a/holders", "%2Fa%2F%2F..": "/a//..", "%2E%2E": "..", "%FF%00%20%3F": "\xff\x00 ?"} {
		f.Do([]semaphore.Request{semaphore.Create{Key: key, Capacity: 7}})
		f.send("GET /v1/semaphores/"+escaped).want(200, `"capacity":7`)
	}
	f.send("GET /v1/semaphores").want(200, "/v1/semaphores/%FF%00%20%3F")
}

func TestUsersAndPermissions(t *testing.T) {
	f := newFixture(t, users)
	f.send("GET "+sem).want(401, "NOAUTH", "Basic realm")
	f.send("GET "+sem, "X-Requested-With: x").want(401, "!Basic realm")
	f.send("GET "+sem, "Authorization: Digest x").want(401)
	f.send("GET "+sem, "Authorization: Bearer wrong").want(401, "WRONGPASS")
	f.send("GET "+sem, "Authorization: Basic "+base64.StdEncoding.EncodeToString([]byte("viewer:a:b"))).want(200)
	f.send("POST "+sem+"/acquire", view).want(403, "NOPERM")
	f.send("GET /v1/semaphores/t/overview", view).want(403)
	f.send("GET "+sem, "Authorization: Bearer x:y").want(200)
	f.send("GET /v1/nodes", view).want(403)
	f.send("GET /v1/semaphores?cached=true", admin).want(200, `"name":"t"`)
	f.send("GET /v1/semaphores?cached=true", view).want(200, `"name":"s"`, `!"name":"t"`)
	f.send("GET /v1/whoami", admin).want(200, "sem.delete|force", "sem.node|list")
	f.send("GET /v1/whoami", view).want(200, "viewer", `"mode":"cluster"`, "sem.info", "!sem.release")
	f.send("GET /v1/whoami?semaphore=t", view).want(200, "!sem.info")
	f.send("GET /readyz").want(200)
}

func TestOverviewOmitsListingsThatTheUserCannotRead(t *testing.T) {
	f := newFixture(t, users+"user limited on >l ~* +sem.info +sem.waiters\n")
	f.send("GET "+sem+"/overview", "Authorization: Bearer limited:l").want(200, `"waiters":[]`, `!"holders":[`)
}

func TestOverviewPrefersTheGroupsWithTheMostWaiters(t *testing.T) {
	f := newFixture(t, "")
	for _, group := range []string{"oldest", "older", "newest"} {
		f.send(fmt.Sprintf(`POST %s/groups {"group":%q,"limit":0}`, sem, group)).want(204)
	}
	f.send("POST " + sem + `/acquire {"group":"newest","wait_ms":600000}`)
	f.awaitUsage(0, 1)

	f.send("GET "+sem+"/overview?count=1").want(200, `"groups":[{"group":"newest"`, `!"oldest"`)

	// Next comes a group that cannot start, although it has no waiter.
	f.send("POST " + sem + `/pause {"group":"paused","duration_ms":600000}`).want(200)
	f.send("GET "+sem+"/overview?count=2").want(200, `"groups":[{"group":"newest"`, `{"group":"paused"`, `!"oldest"`)
}

func TestOneGroupIsFoundByItsName(t *testing.T) {
	f := newFixture(t, "")
	for _, group := range []string{"acme", "globex"} {
		f.send(fmt.Sprintf(`POST %s/groups {"group":%q,"limit":1}`, sem, group)).want(204)
	}

	f.send("GET "+sem+"/groups?group=globex").want(200, `"group":"globex"`, `!"acme"`)
	f.send("GET "+sem+"/groups?group=").want(200, `"groups":[]`)
}

func TestUserWithoutPermissionsGetsAnEmptyList(t *testing.T) {
	f := newFixture(t, users+"user nobody on >n\n")
	f.send("GET /v1/whoami", "Authorization: Bearer nobody:n").want(200, `"permissions":[`)
}

func TestRequiredTLSExemptsOnlyProbesAndMetrics(t *testing.T) {
	f := newFixture(t, users, func(c *Config) { c.RequireTLS = true })
	f.send("POST "+sem+"/acquire", admin).want(403, "requires TLS")
	f.send("GET "+sem, admin).want(403, "requires TLS")
	f.send("GET /readyz").want(200)
	f.send("GET /metrics").want(200)

	// The answer must not reveal whether a password is right.
	f.send("GET /metrics", admin).want(403, "requires TLS")
	f.send("GET /metrics", "Authorization: Bearer wrong").want(403, "requires TLS")
}

func TestStatusesAreAsDocumented(t *testing.T) {
	doc, err := os.ReadFile("../../docs/reference/http.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile(`(?m)^\| (\d{3}) \| (.*?) \|`).FindAllStringSubmatch(string(doc), -1)
	if len(rows) == 0 {
		t.Fatal("the table of errors is missing")
	}
	for _, row := range rows {
		for _, code := range regexp.MustCompile(`[A-Z]+`).FindAllString(row[2], -1) {
			got := errorResponse(semaphore.Errorf(semaphore.Code(code), "")).status
			if strconv.Itoa(got) != row[1] {
				t.Errorf("%s: got %d, want %s", code, got, row[1])
			}
		}
	}
	if got := errorResponse(io.EOF).status; got != http.StatusGatewayTimeout {
		t.Errorf("an error without a code: got %d, want that of UNCERTAIN", got)
	}
}

func TestWebPagesCannotUseAServerWithoutPassword(t *testing.T) {
	f := newFixture(t, "")
	f.send("POST "+sem+"/acquire", "Sec-Fetch-Site: cross-site").want(403)
	f.send("POST "+sem+"/acquire", "Host: localhost", "Origin: http://evil.example").want(403)
	f.send("GET "+sem, "Host: evil.example").want(403)
	f.send("GET "+sem, "Host: evil.example", "Authorization: Bearer anything").want(403)
	f.send("GET /metrics", "Host: evil.example").want(403, "--allow-host")
	f.send("GET "+sem, "Host: [::1]:1").want(200, `"in_use":0`)
	f.send("POST "+sem+"/acquire", "Host: localhost:1", "Origin: http://localhost:1").want(200)
}

func TestHostNameNeedsToBeAllowedOnlyWithoutPassword(t *testing.T) {
	var log testutil.LogBuffer
	f := newFixture(t, "", func(c *Config) {
		c.AllowedHosts = []string{"semserver"}
		c.Logger = slog.New(slog.NewTextHandler(&log, nil))
	})
	f.send("GET /metrics", "Host: SemServer:7362").want(200, `semaphore="s"`)
	f.send("GET "+sem, "Host: semserver").want(200)
	f.send("GET /readyz", "Host: other").want(200)
	for range 2 {
		f.send("GET "+sem, "Host: semserver.evil.example").want(403, "--allow-host")
	}
	if got := log.Count(`--allow-host" host=semserver.evil.example`); got != 1 {
		t.Errorf("got %d warnings, want 1:\n%s", got, &log)
	}

	f = newFixture(t, users)
	f.send("GET "+sem, "Host: other", admin).want(200)
	f.send("GET /metrics", "Host: other").want(200)
}

func TestServerOnAUnixSocketRequiresAPassword(t *testing.T) {
	require := func(c *Config) { c.RequirePassword = true }
	newFixture(t, "", require).send("GET "+sem, "Authorization: Bearer anything").want(403, "Unix socket")
	newFixture(t, users, require).send("GET "+sem, admin).want(200)
}

// remoteConn appears to come from another machine.
type remoteConn struct{ net.Conn }

func (remoteConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)} }

func TestRemoteClientsNeedAPassword(t *testing.T) {
	for acl, want := range map[string]int{"": 403, users: 200} {
		f := newUnconnectedFixture(t, acl)
		raw, _ := net.Pipe()
		ctx := withConn(t.Context(), f.api.newConn(socket.New(remoteConn{raw}, nil)))
		r := httptest.NewRequestWithContext(ctx, "GET", "http://localhost/v1/whoami", nil)
		r.SetBasicAuth("default", "secret")
		w := httptest.NewRecorder()

		f.api.http.Handler.ServeHTTP(w, r)

		if w.Code != want {
			t.Errorf("users %q: got %d %s, want %d", acl, w.Code, w.Body, want)
		}
	}
}

func TestShutdownAnswersLongPolls(t *testing.T) {
	f := newFixture(t, "")
	poll := f.queue(1)[0]
	f.commands.Shutdown(t.Context())
	poll.want(503, "SHUTDOWN", "Retry-After: 1")
	f.send("GET "+sem).want(503, "SHUTDOWN")
}

func TestReloadedUsersApplyToLongPollsAndTheCache(t *testing.T) {
	f := newFixture(t, users)
	poll := f.queue(1)[0]
	f.send("GET "+sem+"?cached=true", admin).want(200)
	os.WriteFile(f.aclFile, []byte("user default on >secret ~t +@all"), 0o600)
	client, conn := net.Pipe()
	go f.commands.ServeConn(conn)
	go io.WriteString(client, "AUTH secret\r\nACL LOAD\r\nQUIT\r\n")
	io.ReadAll(client)

	poll.want(403, "NOPERM")
	f.send("GET "+sem+"?cached=true", admin).want(403)
}

func TestFloodSparesLongPollsProbesAndReleases(t *testing.T) {
	f := newFixture(t, "")
	polls := f.queue(2)
	f.send("POST "+sem+`/acquire {"wait_ms":1}`).want(503, "BUSY")
	started, flooded := make(chan struct{}), make(chan struct{})
	f.afterDo.Store(new(func() { close(started); <-flooded }))
	renew := f.send("POST " + sem + `/renew {"holder":"h"}`)
	<-started
	for range 50 {
		c := dial(t, f.addr)
		io.WriteString(c, "POST "+sem+"/acquire HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 9\r\n\r\n")
		c.Read(make([]byte, 1)) // the server now waits for the body
	}
	close(flooded)
	renew.want(200)
	f.send("GET /readyz").want(200)
	f.send("POST " + sem + `/release {"holder":"h"}`).want(200)
	polls[0].want(200)
	f.send("POST "+sem+`/acquire {"wait_ms":1}`).want(429, "NOPERMIT", "Retry-After: 1\r", "!retry_after_ms")
}

func TestOwnerKeepsAnotherProcessOut(t *testing.T) {
	f := newFixture(t, "")
	f.send("POST " + sem + `/acquire {"holder":"h","owner":"p1"}`).want(200)
	f.send("POST "+sem+`/acquire {"holder":"h","owner":"p2"}`).want(409, "INUSE")
	f.send("POST "+sem+`/release {"holder":"h","owner":"p2"}`).want(200, `"released":false`)

	poll := f.send("POST " + sem + `/acquire {"holder":"w","owner":"p1","wait_ms":60000}`)
	f.awaitUsage(1, 1)
	f.send("POST "+sem+`/cancel {"holder":"w","owner":"p2"}`).want(200, `"canceled":false`)
	f.send("POST "+sem+`/cancel {"holder":"w","owner":"p1"}`).want(200, `"canceled":true`)
	poll.want(429, "NOPERMIT")
	f.send("POST "+sem+`/release {"holder":"h","owner":"p1"}`).want(200, `"released":true`)
}

func TestHoldersOfOtherGroupsAreOutOfReach(t *testing.T) {
	f := newFixture(t, "user default on nopass ~* +@all\nuser acme on >secret ~* %G~acme +@all\n")
	acme := "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte("acme:secret"))
	f.send("POST " + sem + `/acquire {"holder":"h","group":"globex"}`).want(200)
	poll := f.send("POST " + sem + `/acquire {"holder":"w","group":"globex","wait_ms":60000}`)
	f.awaitUsage(1, 1)

	f.send("POST "+sem+`/renew {"holder":"h"}`, acme).want(410)
	f.send("POST "+sem+`/release {"holder":"h"}`, acme).want(200, `"released":false`)
	f.send("POST "+sem+`/cancel {"holder":"w"}`, acme).want(200, `"canceled":false`)

	f.send("POST "+sem+`/release {"holder":"h"}`).want(200, `"released":true`)
	poll.want(200)
}

func TestNoPermitTellsWhenThePauseEnds(t *testing.T) {
	f := newFixture(t, "")
	f.Do([]semaphore.Request{semaphore.Pause{Key: "s", Duration: time.Hour}})
	for _, body := range []string{`{}`, `{"wait_ms":20}`} {
		_, text := f.send("POST " + sem + "/acquire " + body).read()
		match := regexp.MustCompile(`(?s)Retry-After: (\d+).*"NOPERMIT".*"retry_after_ms":(\d+)`).FindStringSubmatch(text)
		if match == nil {
			t.Fatalf("%s: got %s, want NOPERMIT with a retry time", body, text)
		}
		seconds, _ := strconv.Atoi(match[1])
		millis, _ := strconv.Atoi(match[2])
		if millis < 3_000_000 || millis > 3_600_000 || seconds != (millis+999)/1000 {
			t.Errorf("%s: got %d s and %d ms, want almost an hour, rounded up", body, seconds, millis)
		}
	}
}

func TestCachedReadsAreSharedUntilTheyExpire(t *testing.T) {
	f := newFixture(t, "")
	capacity := int64(1)
	isCurrent := func() bool {
		_, text := f.send("GET " + sem + "?cached=true").read()
		return strings.Contains(text, fmt.Sprintf(`"capacity":%d,`, capacity))
	}
	testutil.Until(t, "a response comes from the cache", func() bool {
		capacity++
		f.Do([]semaphore.Request{semaphore.Resize{Key: "s", Capacity: semaphore.SomeInt(capacity)}})
		return !isCurrent()
	})
	f.send("GET "+sem).want(200, fmt.Sprintf(`"capacity":%d,`, capacity), "!Age-Ms")
	testutil.Until(t, "the cache expires", isCurrent)
}
