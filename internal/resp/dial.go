package resp

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"strings"
	"time"
)

// dialTimeout limits connecting and the handshake, so that a dead host leaves time to try others.
const dialTimeout = 2 * time.Second

// Dialer opens authenticated RESP2 connections. The zero value uses neither TLS nor a password.
type Dialer struct {
	TLS      *tls.Config // ignored for Unix sockets
	Username string      // empty for the default user
	Password string
	Name     string // connection name, as in CLIENT LIST
}

// Dial connects to host:port, or to a Unix socket if addr starts with a slash.
// If the server rejects the connection or the password, the error is an [Error].
func (d Dialer) Dial(ctx context.Context, addr string) (*Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	socket, err := d.connect(ctx, addr)
	if err != nil {
		return nil, err
	}
	conn := NewConn(socket)
	stop := context.AfterFunc(ctx, func() { socket.SetDeadline(time.Now()) })
	if err := d.handshake(conn); !stop() || err != nil {
		socket.Close()
		return nil, cmp.Or(err, ctx.Err())
	}
	return conn, nil
}

func (d Dialer) connect(ctx context.Context, addr string) (net.Conn, error) {
	if strings.HasPrefix(addr, "/") {
		return new(net.Dialer).DialContext(ctx, "unix", addr)
	}
	tcp := &net.Dialer{
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: 10 * time.Second, Interval: 5 * time.Second, Count: 2},
	}
	if d.TLS != nil {
		return (&tls.Dialer{NetDialer: tcp, Config: d.TLS}).DialContext(ctx, "tcp", addr)
	}
	return tcp.DialContext(ctx, "tcp", addr)
}

// handshake always makes a round trip. A server that is frozen or rejects the connection is
// therefore detected before the first command, whose outcome would otherwise be unknown.
func (d Dialer) handshake(conn *Conn) error {
	if d.Password != "" {
		conn.Queue("AUTH", cmp.Or(d.Username, "default"), d.Password)
	}
	conn.Queue("HELLO", 2, "SETNAME", d.Name) // unlike CLIENT SETNAME, HELLO needs no permission
	_ = conn.Flush()                          // if the server has hung up, reading yields its reason

	reply, err := conn.ReceiveShallow()
	if e, ok := reply.(Error); ok && (d.Password != "" || e.RejectsConnection()) {
		return e
	}
	if err == nil && d.Password != "" {
		_, err = conn.ReceiveShallow()
	}
	return err
}

// RejectsConnection reports whether a server sends e before it closes a new connection.
func (e Error) RejectsConnection() bool {
	return e.Misconfigured() || e.Code() == "SHUTDOWN" || e.Code() == "MAXCLIENTS"
}

// Misconfigured reports whether e rejects a connection because of protected mode or missing TLS.
func (e Error) Misconfigured() bool {
	return e.Code() == "DENIED"
}
