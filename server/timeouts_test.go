package server

import (
	"bufio"
	"crypto/tls"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/socket"
)

func TestCoarseDeadline(t *testing.T) {
	now := time.Unix(1000, 0)
	const timeout = 8 * time.Second
	fresh := now.Add(timeout)
	for left, want := range map[time.Duration]time.Time{
		8 * time.Second:              fresh,
		8*time.Second + 1:            fresh,
		7*time.Second + 1:            now.Add(7*time.Second + 1),
		7 * time.Second:              fresh,
		0:                            fresh,
		-time.Second:                 fresh,
		-(time.Duration(1000) * 1e9): fresh,
	} {
		if got := socket.CoarseDeadline(now.Add(left), now, timeout); !got.Equal(want) {
			t.Errorf("%v left: got %v, want %v", left, got, want)
		}
	}
	if got := socket.CoarseDeadline(time.Time{}, now, timeout); !got.Equal(fresh) {
		t.Errorf("no deadline: got %v, want %v", got, fresh)
	}
}

type deadlineCounter struct {
	net.Conn
	reads, writes int
}

func (c *deadlineCounter) SetReadDeadline(t time.Time) error {
	c.reads++
	return c.Conn.SetReadDeadline(t)
}

func (c *deadlineCounter) SetWriteDeadline(t time.Time) error {
	c.writes++
	return c.Conn.SetWriteDeadline(t)
}

func TestBusyConnectionSetsFewDeadlines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(newFake(), testConfig())
		clientEnd, serverEnd := net.Pipe()
		counted := &deadlineCounter{Conn: serverEnd}
		go s.ServeConn(counted)
		c := newClient(t, clientEnd).noTimeout()
		for range 1000 {
			c.send("PING").want("+PONG\r\n")
		}
		c.Close()
		synctest.Wait()
		if counted.reads > 5 || counted.writes > 1 {
			t.Errorf("%d read and %d write deadlines were set for 1000 commands, want a few", counted.reads, counted.writes)
		}
	})
}

func TestWriteTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 8 * time.Second
		s := New(newFake(), testConfig(func(c *Config) { c.WriteTimeout = timeout }))
		clientEnd, serverEnd := net.Pipe()
		ended := make(chan struct{})
		go func() {
			s.ServeConn(serverEnd)
			close(ended)
		}()
		c := newClient(t, clientEnd).noTimeout()
		for range 100 {
			c.send("PING").want("+PONG\r\n")
			time.Sleep(timeout / 20)
		}
		c.send("PING")
		started := time.Now()
		<-ended
		if took := time.Since(started); took > timeout || took < timeout-timeout/8 {
			t.Errorf("closed after %v, want %v or up to an eighth less", took, timeout)
		}
	})
}

// Connection pools connect long before they send a command.
func TestNoTimeoutBeforeFirstCommand(t *testing.T) {
	serverConfig, clientConfig := tlsConfigs(t)
	issued := time.Now() // outside the bubble, whose clock starts in 2000
	clientConfig.Time = func() time.Time { return issued }
	inBubble(t, func(t *testing.T, r *testServer) {
		plain := r.pipe(t).noTimeout()
		encrypted, _ := r.pipeTLS(t, serverConfig, clientConfig)
		if err := encrypted.noTimeout().Conn.(*tls.Conn).Handshake(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(24 * time.Hour)
		plain.send("PING").want("+PONG\r\n")
		encrypted.send("PING").want("+PONG\r\n")
	})
}

func TestPartialCommandTimeout(t *testing.T) {
	inBubble(t, func(t *testing.T, r *testServer) {
		c := r.pipe(t).noTimeout()
		// The timeout applies to each command, not to a pipeline whose chunks always end inside a command.
		c.raw("*1\r\n$4\r\n")
		for range 20 {
			time.Sleep(9 * time.Second)
			c.raw("PING\r\n*1\r\n$4\r\n").want("+PONG\r\n")
		}
		c.raw("PING\r\n").want("+PONG\r\n")
		started := time.Now()
		c.raw("*1\r\n$100\r\n")
		for range 9 {
			time.Sleep(time.Second)
			c.raw("P")
		}
		c.readToEOF()
		if took := time.Since(started); took != 10*time.Second {
			t.Errorf("closed after %v, want 10s", took)
		}
	}, func(c *Config) { c.HandshakeTimeout = 10 * time.Second })
}

func TestAuthenticationTimeout(t *testing.T) {
	inBubble(t, func(t *testing.T, r *testServer) {
		started := time.Now()
		c := r.pipe(t).noTimeout()
		for range 9 {
			time.Sleep(time.Second)
			c.send("PING").want("-NOAUTH Authentication required.\r\n")
		}
		c.readToEOF()
		if took := time.Since(started); took != 10*time.Second {
			t.Errorf("closed after %v, want 10s", took)
		}
	}, withPassword, func(c *Config) { c.HandshakeTimeout = 10 * time.Second })
}

func TestResetRestartsAuthenticationTimeoutOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(newFake(), testConfig(withPassword))
		clientEnd, serverEnd := net.Pipe()
		go s.ServeConn(serverEnd)
		c := &client{Conn: clientEnd, t: t, r: bufio.NewReader(clientEnd)}
		c.send("AUTH sesame").want("+OK\r\n")
		time.Sleep(time.Hour)
		c.send("RESET").want("+RESET\r\n")
		time.Sleep(29 * time.Second)
		c.send("RESET").want("+RESET\r\n") // does not extend the timeout
		c.send("PING").want("-NOAUTH Authentication required.\r\n")
		time.Sleep(2 * time.Second)
		c.readToEOF()
	})
}

func TestSplitBlankLineDoesNotTimeOut(t *testing.T) {
	inBubble(t, func(t *testing.T, r *testServer) {
		c := r.pipe(t).raw("\r").raw("\n")
		time.Sleep(2 * r.cfg.HandshakeTimeout)
		c.send("PING").want("+PONG\r\n")
	})
}
