package httpapi

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
)

// pipeListener accepts in-memory connections. They have no buffer, so a write blocks until the client reads.
type pipeListener struct {
	conns     chan net.Conn
	closed    chan struct{}
	closeOnce sync.Once
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	l.closeOnce.Do(func() { close(l.closed) })
	return nil
}

func (l *pipeListener) Addr() net.Addr { return &net.UnixAddr{Name: "pipe"} }

// pipeConn is the server's end of an in-memory connection.
type pipeConn struct {
	net.Conn
	client net.IP
}

func (c pipeConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: c.client} }

// withFakeTime runs a test with a fixture on in-memory connections, so that timeouts pass at once.
func withFakeTime(t *testing.T, test func(f *fixture), options ...func(*Config)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := newUnconnectedFixture(t, users, options...)
		f.from = "127.0.0.1"
		l := &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
		go f.api.Serve(l)
		t.Cleanup(func() {
			f.commands.Shutdown(context.Background())
			f.api.Shutdown(context.Background())
		})

		f.connect = func() net.Conn {
			client, server := net.Pipe()
			t.Cleanup(func() { client.Close() })
			l.conns <- pipeConn{server, net.ParseIP(f.from)}
			return client
		}
		test(f)
	})
}

func TestGrantIsRevokedIfTheClientDoesNotReadIt(t *testing.T) {
	withFakeTime(t, func(f *fixture) {
		f.send("POST "+sem+`/acquire {"holder":"h","persist":true}`, admin)
		time.Sleep(writeTimeout - time.Second)
		f.awaitUsage(1, 0)

		time.Sleep(2 * time.Second)

		f.awaitUsage(0, 0)
	})
}

func TestLongPollOutlastsTheTimeouts(t *testing.T) {
	withFakeTime(t, func(f *fixture) {
		poll := f.queue(1)[0]
		time.Sleep(2 * idleTimeout)

		f.send("POST "+sem+`/release {"holder":"h"}`, admin).want(200)

		poll.SetDeadline(time.Now().Add(testutil.Timeout))
		poll.want(200, `"holder":"w0"`)
	})
}

// occupyReads starts as many reads as can run at once. They end when the returned function is called.
func (f *fixture) occupyReads() (finish func()) {
	unblock := make(chan struct{})
	var reads []exchange
	for range maxConcurrentReads {
		f.afterDo.Store(new(func() { <-unblock }))
		reads = append(reads, f.send("GET "+sem, admin))
		synctest.Wait()
	}
	return func() {
		close(unblock)
		for _, read := range reads {
			read.want(200)
		}
	}
}

func TestSlowReadsDelayOnlyOtherReads(t *testing.T) {
	withFakeTime(t, func(f *fixture) {
		finish := f.occupyReads()

		f.send("GET "+sem+"/holders", admin).want(503, "BUSY")
		f.send("POST "+sem+"/acquire", admin).want(200)
		f.send("GET /v1/nodes", admin).want(400, "cluster mode") // the fixture has no nodes

		finish()
		f.send("GET "+sem+"/holders", admin).want(200)
	})
}

func TestCachedReadSurvivesTheClientThatStartedIt(t *testing.T) {
	withFakeTime(t, func(f *fixture) {
		finish := f.occupyReads()
		first := f.send("GET "+sem+"?cached=true", admin)
		synctest.Wait()
		first.Close()
		synctest.Wait()

		finish()

		f.send("GET "+sem+"?cached=true", admin).want(200, "Age-Ms")
	})
}
