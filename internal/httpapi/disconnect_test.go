package httpapi

import (
	"crypto/tls"
	"net"
	"net/http"
	"testing"
)

// onEveryListener runs a test over HTTP and HTTPS, with each way in which a client can leave.
func onEveryListener(t *testing.T, test func(f *fixture, leave func(net.Conn))) {
	ways := map[string]func(net.Conn){
		"close":           func(c net.Conn) { c.Close() },
		"half-close":      func(c net.Conn) { c.(interface{ CloseWrite() error }).CloseWrite() },
		"no close_notify": func(c net.Conn) { underTLS(c).Close() },
		"reset": func(c net.Conn) {
			underTLS(c).SetLinger(0)
			underTLS(c).Close()
		},
	}
	for name, leave := range ways {
		t.Run("HTTP/"+name, func(t *testing.T) { test(newFixture(t, ""), leave) })
		t.Run("HTTPS/"+name, func(t *testing.T) { test(newTLSFixture(t), leave) })
	}
}

func underTLS(c net.Conn) *net.TCPConn {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	return c.(*net.TCPConn)
}

func TestDisconnectedLongPollLeavesTheQueue(t *testing.T) {
	onEveryListener(t, func(f *fixture, leave func(net.Conn)) {
		polls := f.queue(2)

		leave(polls[0].Conn)

		f.awaitUsage(1, 1)
		f.send("POST " + sem + `/release {"holder":"h"}`).want(200)
		polls[1].want(200, `"w1"`)
		f.send("GET /metrics").want(200, `grants_total{kind="waited"} 1`, `commands_total{command="sem.acquire"} 3`)
	})
}

// holdRepliesUntilDisconnect holds a grant back until net/http has noticed the disconnect. It reads a close_notify in a
// goroutine of its own.
func (f *fixture) holdRepliesUntilDisconnect() {
	routes := f.api.http.Handler
	f.api.http.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f.afterDo.Store(new(func() { <-r.Context().Done() }))
		routes.ServeHTTP(w, r)
	})
}

func TestHalfClosedClientIsNotToldThatNoPermitIsFree(t *testing.T) {
	f := newFixture(t, "")
	f.holdRepliesUntilDisconnect()
	acquire := f.send("POST " + sem + `/acquire {"holder":"h","capacity":1}`)
	f.awaitUsage(1, 0)

	acquire.Conn.(*net.TCPConn).CloseWrite()

	acquire.want(400, "the client has closed the connection")
}

func TestGrantToADisconnectedClientIsRevoked(t *testing.T) {
	onEveryListener(t, func(f *fixture, leave func(net.Conn)) {
		f.holdRepliesUntilDisconnect()
		acquire := f.send("POST " + sem + `/acquire {"holder":"h","persist":true}`)
		f.awaitUsage(1, 0)

		leave(acquire.Conn)

		f.awaitUsage(0, 0)
	})
}
