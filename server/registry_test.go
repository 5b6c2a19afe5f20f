package server

import (
	"crypto/tls"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/socket"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestMaxClients(t *testing.T) {
	r := start(t, func(c *Config) { c.MaxClients = 2 })
	a, b := r.dial(t), r.dial(t)
	a.send("PING").want("+PONG\r\n")
	b.send("PING").want("+PONG\r\n")
	if got, want := r.dial(t).readToEOF(), "-MAXCLIENTS max number of clients reached\r\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	b.Close()
	testutil.Until(t, "there is room again", func() bool { return len(r.allConns()) == 1 })
	r.dial(t).send("PING").want("+PONG\r\n")
}

type remoteConn struct{ net.Conn }

func (remoteConn) RemoteAddr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(203, 0, 113, 7), Port: 5123}
}

// remoteListener makes every connection appear to come from another machine.
type remoteListener struct{ net.Listener }

func (l remoteListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return remoteConn{c}, err
}

func startRemote(t *testing.T, change ...func(*Config)) *testServer {
	r := start(t, change...)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r.addr = l.Addr().String()
	go r.Serve(remoteListener{l})
	return r
}

func TestProtectedModeRejectsRemoteClients(t *testing.T) {
	output := startRemote(t).dial(t).readToEOF()
	if !strings.HasPrefix(output, "-DENIED semserver is running in protected mode") {
		t.Errorf("got %q", output)
	}
	startRemote(t, func(c *Config) { c.Protected = false }).dial(t).send("PING").want("+PONG\r\n")
	startRemote(t, withPassword).dial(t).send("AUTH sesame").want("+OK\r\n")

	_, open := withUsers(t, "user default on nopass +ping\nuser app on >sesame")
	if output := startRemote(t, open).dial(t).readToEOF(); !strings.HasPrefix(output, "-DENIED ") {
		t.Errorf("default user without a password: got %q", output)
	}
	_, closed := withUsers(t, "user app on >sesame")
	startRemote(t, closed).login(t, "app")
}

func TestFullServerSaysSoWithTLS(t *testing.T) {
	r := startTLS(t, func(c *Config) { c.MaxClients = 1 })
	r.dial(t).send("PING").want("+PONG\r\n")
	testutil.Until(t, "a client gets MAXCLIENTS", func() bool { // on a busy machine, a handshake can time out
		c := r.dial(t)
		defer c.Close()
		line, _ := c.r.ReadString('\n')
		return line == "-MAXCLIENTS max number of clients reached\r\n"
	})
}

func TestPendingConnectionsAreEvicted(t *testing.T) {
	serverConfig, clientConfig := tlsConfigs(t)
	issued := time.Now() // outside the bubble, whose clock starts in 2000
	clientConfig.Time = func() time.Time { return issued }
	inBubble(t, func(t *testing.T, r *testServer) {
		join := func(encrypted bool) (*client, bool) {
			clientEnd, serverEnd := net.Pipe()
			var port *socket.TLS
			if encrypted {
				port = tlsPort(serverConfig)
			}
			c := r.newConn(socket.New(serverEnd, port))
			if r.register(c) != nil {
				return nil, false
			}
			go c.serve()
			return newClient(t, clientEnd).noTimeout(), true
		}
		established, _ := join(false)
		established.send("PING").want("+PONG\r\n")
		for i := range 4 {
			join(i%2 == 0)
		}
		if _, ok := join(true); ok {
			t.Error("a connection was evicted before evictAfter")
		}

		time.Sleep(evictAfter)
		for range 100 {
			join(true)
		}
		synctest.Wait()
		if got := len(r.allConns()); got != 5 {
			t.Errorf("got %d connections, want 5", got)
		}

		time.Sleep(evictAfter)
		clientEnd, ok := join(true)
		if !ok {
			t.Fatal("rejected, want a pending connection evicted")
		}
		encrypted := newClient(t, tls.Client(clientEnd.Conn, clientConfig)).noTimeout()
		encrypted.send("PING").want("+PONG\r\n")
		established.send("PING").want("+PONG\r\n")
	}, func(c *Config) { c.MaxClients = 5 })
}

func TestDroppedConnectionsAreUnregistered(t *testing.T) {
	r := start(t)
	other := r.dial(t)
	var wg sync.WaitGroup
	for w := range 4 {
		wg.Go(func() {
			for i := range 500 {
				c, err := net.Dial("tcp", r.addr)
				if err != nil {
					t.Error(err)
					return
				}
				if (i+w)%3 == 0 {
					io.WriteString(c, "*1\r\n$4\r\nPI")
				}
				c.Close()
			}
		})
	}
	for range 100 {
		other.send("PING").want("+PONG\r\n")
	}
	wg.Wait()
	testutil.Until(t, "the connections are unregistered", func() bool { return len(r.allConns()) == 1 })
}
