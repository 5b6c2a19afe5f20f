package server

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// instantBackend grants immediately, except that a request with WAIT waits forever.
type instantBackend struct{}

func (b *instantBackend) Revoke(string, *semaphore.Grant, bool) {}

func (b *instantBackend) Do(requests []semaphore.Request) []semaphore.Reply {
	replies := make([]semaphore.Reply, len(requests))
	for i, q := range requests {
		a, ok := q.(semaphore.Acquire)
		switch {
		case ok && a.Wait > 0:
			w := &semaphore.Waiting{}
			leave := sync.OnceFunc(func() { w.Finish(semaphore.Reply{}) })
			w.Cancel, w.HangUp, w.Detach = leave, leave, leave
			replies[i].Value = w
		case ok:
			replies[i].Value = &semaphore.Grant{Holder: a.Holder, Token: 1796060785225900, Slots: []semaphore.Range{{}}, Lease: 30 * time.Second}
		default:
			replies[i].Value = semaphore.Number(1)
		}
	}
	return replies
}

func serveInstant(t testing.TB) (*Server, string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := New(&instantBackend{}, testConfig())
	go s.Serve(l)
	return s, l.Addr().String()
}

// BenchmarkAcquire measures 50 pipelining clients over loopback.
func BenchmarkAcquire(b *testing.B) {
	for _, depth := range []int{1, 16} {
		b.Run(fmt.Sprintf("pipeline=%d", depth), func(b *testing.B) {
			const conns = 50
			s, addr := serveInstant(b)
			defer s.Shutdown(context.Background())
			pipeline := strings.Repeat(request("SEM.ACQUIRE benchmark HOLDER 0123456789abcdef LEASE 60000"), depth)
			reply := "*5\r\n$16\r\n0123456789abcdef\r\n:1796060785225900\r\n:0\r\n:30000\r\n:0\r\n"
			b.ReportAllocs()
			b.ResetTimer()
			var wg sync.WaitGroup
			for range conns {
				c, err := net.Dial("tcp", addr)
				if err != nil {
					b.Fatal(err)
				}
				wg.Go(func() {
					defer c.Close()
					answer := make([]byte, depth*len(reply))
					for i := 0; i < b.N/conns/depth+1; i++ {
						io.WriteString(c, pipeline)
						if _, err := io.ReadFull(c, answer); err != nil {
							b.Error(err)
							return
						}
					}
				})
			}
			wg.Wait()
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "req/s")
		})
	}
}

// replayConn sends the same bytes repeatedly and discards the replies.
type replayConn struct {
	net.Conn
	bytes string
	times int
	sent  int // offset in bytes
}

func (s *replayConn) Read(b []byte) (int, error) {
	if s.sent == len(s.bytes) {
		s.sent, s.times = 0, s.times-1
	}
	if s.times == 0 {
		return 0, io.EOF
	}
	n := copy(b, s.bytes[s.sent:])
	s.sent += n
	return n, nil
}

func (s *replayConn) Write(b []byte) (int, error) { return len(b), nil }

func (s *replayConn) RemoteAddr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 51234}
}

func (s *replayConn) LocalAddr() net.Addr { return s.RemoteAddr() }

func (s *replayConn) SetReadDeadline(time.Time) error { return nil }

func (s *replayConn) SetWriteDeadline(time.Time) error { return nil }

func (s *replayConn) Close() error { return nil }

// BenchmarkServe measures the server alone, without system calls or a real backend.
func BenchmarkServe(b *testing.B) {
	_, limited := withUsers(b, "user default on nopass ~other ~job-* ~bench* +@write -@dangerous")
	for _, c := range []struct {
		depth int
		user  string
		set   func(*Config)
	}{{1, "default", func(*Config) {}}, {16, "default", func(*Config) {}}, {16, "limited", limited}} {
		b.Run(fmt.Sprintf("pipeline=%d/user=%s", c.depth, c.user), func(b *testing.B) {
			s := New(&instantBackend{}, testConfig(c.set))
			pipeline := strings.Repeat(request("SEM.ACQUIRE benchmark HOLDER 0123456789abcdef LEASE 60000"), c.depth)
			b.ReportAllocs()
			s.ServeConn(&replayConn{bytes: pipeline, times: b.N/c.depth + 1})
		})
	}
}

// BenchmarkHandOver compares the time from a release to the next grant with an uncontended acquire.
func BenchmarkHandOver(b *testing.B) {
	r, a := startHeld(b)
	next := r.dial(b)
	a.noTimeout()
	next.noTimeout()
	var handOver, plain time.Duration
	holder := "a"
	for i := range b.N {
		h := fmt.Sprint("h", i)
		next.send("SEM.ACQUIRE k WAIT 60000 HOLDER " + h)
		r.waitFor(b, "k", 1, 1)
		started := time.Now()
		a.send("SEM.RELEASE k " + holder)
		next.reply()
		handOver += time.Since(started)
		a.reply()
		started = time.Now()
		next.send("SEM.ACQUIRE k HOLDER " + h).reply()
		plain += time.Since(started)
		holder = h
	}
	b.ReportMetric(float64(handOver.Microseconds())/float64(b.N), "µs/hand-over")
	b.ReportMetric(float64(plain.Microseconds())/float64(b.N), "µs/acquire")
}
