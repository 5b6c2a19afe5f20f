package server

import (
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
