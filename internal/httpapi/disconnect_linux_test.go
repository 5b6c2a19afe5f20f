package httpapi

import (
	"io"
	"net"
	"testing"
)

// net/http stops watching a connection once the next request has begun, so only the socket can tell that it is closed.
func TestLongPollWithAPipelineKeepsNoPermit(t *testing.T) {
	onEveryListener(t, func(f *fixture, leave func(net.Conn)) {
		poll := f.queue(1)[0]
		io.WriteString(poll, "GET /livez")

		leave(poll.Conn)
		underTLS(poll.Conn).CloseWrite()
		f.send("POST " + sem + `/release {"holder":"h"}`).want(200)

		f.awaitUsage(0, 0)
	})
}
