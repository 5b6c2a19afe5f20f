package server

import (
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/semserver/semserver/internal/session"
)

// maxReadAhead is the input that a stream buffers while a command blocks.
const maxReadAhead = 64 << 10

// clientGone is the reply to an acquire whose client has half-closed the connection.
var clientGone = "-" + session.ErrClientGone.Error() + "\r\n"

func waysToDisconnect() map[string]func(*client) {
	return map[string]func(*client){
		"close":           func(c *client) { c.Close() },
		"reset":           reset,
		"half-close":      func(c *client) { c.Conn.(interface{ CloseWrite() error }).CloseWrite() },
		"no close_notify": func(c *client) { unwrap(c.Conn).Close() },
	}
}

func onEveryListener(t *testing.T, test func(t *testing.T, start func(testing.TB, ...func(*Config)) *testServer)) {
	t.Run("TCP", func(t *testing.T) { test(t, start) })
	t.Run("TLS", func(t *testing.T) { test(t, startTLS) })
	t.Run("Unix", func(t *testing.T) { test(t, startUnix) })
}

func TestDisconnectedWaiterLeavesQueue(t *testing.T) {
	onEveryListener(t, func(t *testing.T, start func(testing.TB, ...func(*Config)) *testServer) {
		for name, leave := range waysToDisconnect() {
			t.Run(name, func(t *testing.T) {
				r, _ := holdPermit(t, start(t))
				b := r.dial(t).send("SEM.ACQUIRE k HOLDER b WAIT 60000")
				r.waitFor(t, "k", 1, 1)
				leave(b)
				r.waitFor(t, "k", 1, 0)
				if name == "half-close" {
					b.want("*-1\r\n")
					b.readToEOF()
				}
			})
		}
	})
}

func TestDisconnectIsDetectedWithoutSocket(t *testing.T) {
	r, _ := startHeld(t)
	b := r.pipe(t).send("SEM.ACQUIRE k HOLDER b WAIT 60000")
	r.waitFor(t, "k", 1, 1)
	b.Close()
	r.waitFor(t, "k", 1, 0)
}

func TestDisconnectIsDetectedWithFullReadBuffer(t *testing.T) {
	onEveryListener(t, func(t *testing.T, start func(testing.TB, ...func(*Config)) *testServer) {
		r, _ := holdPermit(t, start(t))
		b := r.dial(t).send("SEM.ACQUIRE k HOLDER b WAIT 60000")
		r.waitFor(t, "k", 1, 1)
		b.raw(strings.Repeat(request("PING"), maxReadAhead/14+100))
		b.Close()
		r.waitFor(t, "k", 1, 0)
	})
}

func TestHalfCloseWithFullReadBufferLosesNoReply(t *testing.T) {
	onEveryListener(t, func(t *testing.T, start func(testing.TB, ...func(*Config)) *testServer) {
		r, _ := holdPermit(t, start(t))
		b := r.dial(t).send("SEM.ACQUIRE k HOLDER b WAIT 60000")
		r.waitFor(t, "k", 1, 1)
		pings := maxReadAhead/len(request("PING")) + 100

		b.raw(strings.Repeat(request("PING"), pings))
		unwrap(b.Conn).(interface{ CloseWrite() error }).CloseWrite()

		b.want("*-1\r\n")
		if got := strings.Count(b.readToEOF(), "+PONG\r\n"); got != pings {
			t.Errorf("got %d replies, want %d", got, pings)
		}
	})
}

func TestConcurrentDisconnectsLoseNoPermit(t *testing.T) {
	r := start(t)
	r.dial(t).send("SEM.CREATE k 3").want("+OK\r\n")
	var wg sync.WaitGroup
	for w := range 8 {
		control := r.dial(t)
		wg.Go(func() {
			for i := range 50 {
				c := r.dial(t)
				h := fmt.Sprintf("w%d-%d", w, i)
				c.send("SEM.ACQUIRE k HOLDER " + h + " WAIT 60000")
				if i%2 == 0 {
					c.reply()
				}
				c.Close()
				// A grant that was sent before the close must be released.
				control.do("SEM.RELEASE k " + h)
			}
		})
	}
	wg.Wait()
	r.waitFor(t, "k", 0, 0)
}

// unwrap returns the connection under TLS.
func unwrap(c net.Conn) net.Conn {
	if secure, ok := c.(*tls.Conn); ok {
		return secure.NetConn()
	}
	return c
}

// reset closes a connection with a TCP reset, if it has TCP.
func reset(c *client) {
	if tcp, ok := unwrap(c.Conn).(*net.TCPConn); ok {
		tcp.SetLinger(0)
	}
	unwrap(c.Conn).Close()
}
