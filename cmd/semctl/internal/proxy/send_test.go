package proxy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/cmd/semctl/internal/usage"
	"github.com/semserver/semserver/internal/loglimit"
)

// reaction is what a scripted HTTP/2 upstream does with a request.
type reaction int

const (
	echoBody      reaction = iota // answers 200 with the request's body
	goAway                        // refuses the request with a graceful GOAWAY
	refuseStream                  // refuses it with REFUSED_STREAM
	protocolError                 // resets it with PROTOCOL_ERROR, which leaves open whether it was processed
	disconnect
	turnAway       // refuses it with a GOAWAY that has an error
	goAwayAndClose // refuses it after the start of its body, and disconnects while the proxy is still writing
)

// scriptedHTTP2 is an upstream that writes HTTP/2 by hand, because net/http cannot be told to refuse a request.
type scriptedHTTP2 struct {
	script   []reaction // the last one repeats
	requests atomic.Int64
}

// start starts the upstream, and returns the change that makes a proxy use it.
func (u *scriptedHTTP2) start(t *testing.T) func(*Config) {
	server := httptest.NewUnstartedServer(nil)
	server.EnableHTTP2 = true
	server.Config.TLSNextProto = map[string]func(*http.Server, *tls.Conn, http.Handler){"h2": u.serve}
	server.StartTLS()
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return useTLSUpstream(server)
}

func useTLSUpstream(server *httptest.Server) func(*Config) {
	return func(c *Config) {
		c.Upstream = must(url.Parse(server.URL))
		c.UpstreamCA = x509.NewCertPool()
		c.UpstreamCA.AddCert(server.Certificate())
	}
}

func (u *scriptedHTTP2) serve(_ *http.Server, conn *tls.Conn, _ http.Handler) {
	// From RFC 9113.
	const (
		frameData, frameHeaders, frameReset, frameSettings, frameGoAway, frameWindow = 0, 1, 3, 4, 7, 8

		endStream, endHeaders, ack = 1, 4, 1
		codeProtocol, codeRefused  = 1, 7
		preface                    = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
		status200                  = "\x88"
	)
	word := func(n uint32) []byte { return binary.BigEndian.AppendUint32(nil, n) }
	write := func(kind, flags byte, stream uint32, payload []byte) {
		conn.Write(slices.Concat(word(uint32(len(payload)))[1:], []byte{kind, flags}, word(stream), payload))
	}

	io.CopyN(io.Discard, conn, int64(len(preface)))
	write(frameSettings, 0, 0, nil)
	write(frameWindow, 0, 0, word(1<<30))

	var body []byte
	for {
		var head [9]byte
		if _, err := io.ReadFull(conn, head[:]); err != nil {
			return
		}
		kind := head[3]
		flags := head[4]
		stream := binary.BigEndian.Uint32(head[5:])
		payload := make([]byte, binary.BigEndian.Uint32(head[:])>>8)
		io.ReadFull(conn, payload)

		switch {
		case kind == frameSettings && flags != ack:
			write(frameSettings, ack, 0, nil)
		case kind == frameHeaders:
			body = nil
			write(frameWindow, 0, stream, word(1<<30))
		case kind == frameData && len(payload) > 0:
			body = append(body, payload...)
		}

		next := u.script[min(int(u.requests.Load()), len(u.script)-1)]
		isDue := flags&endStream != 0 || (next == goAwayAndClose && len(body) > 100_000)
		if kind > frameHeaders || !isDue {
			continue
		}

		u.requests.Add(1)
		switch next {
		case echoBody:
			write(frameHeaders, endHeaders, stream, []byte(status200))
			for piece := range slices.Chunk(body, 1<<14) {
				write(frameData, 0, stream, piece)
			}
			write(frameData, endStream, stream, nil)
		case goAway:
			write(frameGoAway, 0, 0, slices.Concat(word(max(stream, 2)-2), word(0)))
		case turnAway:
			write(frameGoAway, 0, 0, slices.Concat(word(0), word(codeProtocol)))
		case refuseStream:
			write(frameReset, 0, stream, word(codeRefused))
		case protocolError:
			write(frameReset, 0, stream, word(codeProtocol))
		case disconnect:
			return
		case goAwayAndClose:
			// Many small frames keep the proxy's reader busy, so that its writer is the first to notice.
			conn.Write(slices.Repeat([]byte{0, 0, 4, frameWindow, 0, 0, 0, 0, 0, 0, 0, 0, 1}, 3000))
			write(frameGoAway, 0, 0, slices.Concat(word(0), word(0)))
			conn.NetConn().Close()
			return
		}
	}
}

// post sends a request with a body to the proxy, on a new connection.
func (f *fixture) post(path, body string, headers ...string) *conn {
	return f.send("POST "+path, append(headers, fmt.Sprint("Content-Length: ", len(body)))...).write(body)
}

func TestHTTP2RequestIsRepeatedOnlyIfThatIsSafe(t *testing.T) {
	var large strings.Builder
	for i := range 100_000 {
		fmt.Fprint(&large, i, " ")
	}

	tests := []struct {
		name     string
		body     string // a request without one is a GET
		script   []reaction
		buffer   int64
		status   int
		requests int64
		cost     int64
	}{
		{"POST after GOAWAY", "body", []reaction{goAway, echoBody}, 1, 200, 2, estimate},
		{"POST after several refusals", large.String(), []reaction{goAway, refuseStream, goAway, echoBody}, 64 << 20, 200, 4, estimate},
		{"POST after GOAWAY and a close", large.String(), append(slices.Repeat([]reaction{goAwayAndClose}, 10), echoBody), 64 << 20, 200, 11, estimate},
		{"POST that is always refused", "body", []reaction{goAway}, 1, 502, maxRefusals + 1, 0},
		{"POST without room for a copy", large.String(), []reaction{goAway, echoBody}, 1, 502, 1, 0},
		{"POST after a reset", "body", []reaction{protocolError, echoBody}, 1, 502, 1, estimate},
		{"POST after a disconnect", "body", []reaction{disconnect, echoBody}, 1, 502, 1, estimate},
		{"POST that is turned away", "body", []reaction{turnAway, echoBody}, 1, 502, 1, 0},
		{"GET that is always refused", "", []reaction{refuseStream}, 1, 502, maxRefusals + 1, 0},
		{"GET after several refusals", "", []reaction{refuseStream, goAway, goAway, echoBody}, 1, 200, 4, estimate},
		{"GET after a reset", "", []reaction{protocolError, echoBody}, 1, 200, 2, estimate},
		{"GET that is always reset", "", []reaction{protocolError}, 1, 502, 2, estimate},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			upstream := &scriptedHTTP2{script: test.script}
			f := start(t, describe, upstream.start(t), withEstimate, func(c *Config) { c.MaxBufferBytes = test.buffer })
			f.setBudget(50_000)

			var c *conn
			if test.body == "" {
				c = f.send("GET /")
			} else {
				c = f.post("/", test.body)
			}

			if test.status == http.StatusOK {
				c.want(test.status, test.body)
			} else {
				c.want(test.status, "UPSTREAM")
			}
			f.wantCost(1, test.cost)
			if got := upstream.requests.Load(); got != test.requests {
				t.Errorf("the upstream got %d requests, want %d", got, test.requests)
			}
		})
	}
}

func TestPostWithoutBodyIsNotRepeatedAfterAReset(t *testing.T) {
	upstream := &scriptedHTTP2{script: []reaction{protocolError, echoBody}}
	f := start(t, describe, upstream.start(t))

	f.post("/", "").want(http.StatusBadGateway, "UPSTREAM")
	if got := upstream.requests.Load(); got != 1 {
		t.Errorf("the upstream got %d requests, want 1", got)
	}
}

func TestDroppedRequestIsRepeatedOnceOnANewConnection(t *testing.T) {
	const idleConns = 6
	tests := []struct {
		name   string
		send   func(*fixture) *conn
		drops  int
		status int
		copies int
	}{
		{"GET that fails once", func(f *fixture) *conn { return f.send("GET /drop") }, 1, 200, 2},
		{"GET that always fails", func(f *fixture) *conn { return f.send("GET /drop") }, 100, 502, 2},
		{"exempt GET", func(f *fixture) *conn { return f.send("GET /exempt") }, 100, 502, 2},
		{"POST", func(f *fixture) *conn { return f.post("/drop", "body", "Idempotency-Key: 1") }, 1, 502, 1},
	}
	for _, test := range tests {
		for _, scheme := range []string{"http", "https"} {
			t.Run(test.name+" with "+scheme, func(t *testing.T) {
				var together sync.WaitGroup
				together.Add(idleConns)
				var mu sync.Mutex
				used := map[string]bool{} // by the address of the connection
				var onUsedConn []bool     // for each copy of the request

				server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
					if r.URL.Path == "/" {
						together.Done()
						together.Wait()
					}

					mu.Lock()
					defer mu.Unlock()
					wasUsed := used[r.RemoteAddr]
					used[r.RemoteAddr] = true
					if r.URL.Path == "/" {
						return
					}
					onUsedConn = append(onUsedConn, wasUsed)
					if len(onUsedConn) <= test.drops {
						panic(http.ErrAbortHandler)
					}
				}))
				t.Cleanup(server.Close)

				f := start(t, describe, func(c *Config) {
					c.Exempt = []string{"/", "/exempt"}
					if scheme == "https" {
						server.StartTLS()
						useTLSUpstream(server)(c)
						return
					}
					server.Start()
					c.Upstream = must(url.Parse(server.URL))
				})
				var callers []*conn
				for range idleConns {
					callers = append(callers, f.send("GET /"))
				}
				for _, c := range callers {
					c.want(http.StatusOK, "")
				}

				got := test.send(f).response().StatusCode

				mu.Lock()
				defer mu.Unlock()
				if !onUsedConn[0] {
					t.Skip("the idle connections have expired")
				}
				if want := []bool{true, false}[:test.copies]; got != test.status || !slices.Equal(onUsedConn, want) {
					t.Errorf("got %d, and copies on used connections: %v; want %d and %v", got, onUsedConn, test.status, want)
				}
			})
		}
	}
}

func TestNothingIsRepeatedForACallerThatHasLeft(t *testing.T) {
	// sendForNobody sends a request whose caller has hung up just after the forwarding began.
	sendForNobody := func(t *testing.T, useUpstream func(*Config), method string, body io.Reader, edit *usage.Edit) {
		config := &Config{CostFromUsage: true}
		useUpstream(config)
		s := newSender(config, loglimit.New(slog.New(slog.DiscardHandler), time.Minute))
		defer s.pool.CloseIdleConnections()

		caller, hangUp := context.WithCancel(t.Context())
		hangUp()
		ctx, cancel := context.WithCancelCause(t.Context())
		defer cancel(nil)
		ctx = context.WithValue(ctx, exchangeKey{}, &exchange{
			hangUp: &hangUpWatch{caller: caller, cancel: cancel},
			meter:  meter{edit: edit},
		})

		r := must(http.NewRequestWithContext(ctx, method, config.Upstream.String()+chatPath, body))
		r.GetBody = nil // as in a request that a server has received
		resp, err := s.RoundTrip(r)
		if err == nil {
			resp.Body.Close()
		}
		if ctx.Err() == nil {
			t.Error("the request was not canceled, so it would count as a failure of the upstream")
		}
	}

	for name, test := range map[string]struct {
		method string
		body   io.Reader
		first  reaction
	}{
		"refused": {http.MethodPost, strings.NewReader("body"), goAway},
		"dropped": {http.MethodGet, nil, protocolError},
	} {
		t.Run(name, func(t *testing.T) {
			upstream := &scriptedHTTP2{script: []reaction{test.first, echoBody}}
			sendForNobody(t, upstream.start(t), test.method, test.body, nil)
			if got := upstream.requests.Load(); got != 1 {
				t.Errorf("the upstream got %d requests", got)
			}
		})
	}
	t.Run("rejected", func(t *testing.T) {
		v := &vendor{rejection: http.StatusBadRequest}
		server := httptest.NewTLSServer(http.HandlerFunc(v.serve))
		defer server.Close()
		sendForNobody(t, useTLSUpstream(server), http.MethodPost, strings.NewReader(chat("strict")), usage.Ask(strings.NewReader(chat("strict"))))
		if got := v.takeBodies(); len(got) != 1 {
			t.Errorf("the upstream got %q", got)
		}
	})
}

func TestCopiesShareTheirMemoryAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 300 << 10
		account := &copyAccount{free: 1 << 20}
		send := func() *bodyCopy {
			c := &bodyCopy{source: strings.NewReader(strings.Repeat("x", size)), account: account}
			c.keepForRefusal()
			if n, err := io.Copy(io.Discard, c.open()); n != size || err != nil {
				t.Fatalf("read %d bytes (error: %v), want %d", n, err, size)
			}
			return c
		}

		for range 2 {
			if !send().isIntact() {
				t.Error("a copy was dropped although there was room")
			}
		}
		if send().isIntact() {
			t.Error("a copy has taken more than half of the free memory")
		}

		time.Sleep(refusalWindow)
		synctest.Wait()
		if account.free != 1<<20 {
			t.Errorf("only %d bytes are free", account.free)
		}
	})
}
