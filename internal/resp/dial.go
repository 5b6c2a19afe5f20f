package resp

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/internal/secretfile"
)

// DialTimeout limits connecting and the handshake, so that a dead host leaves time to try others.
const DialTimeout = 2 * time.Second

// Dialer opens authenticated RESP2 connections. The zero value uses neither TLS nor a password.
type Dialer struct {
	TLS          *tls.Config // ignored for Unix sockets
	CAFile       *CAFile     // replaces TLS.RootCAs, and makes Dialer.For enable TLS; CAFile.Read must have succeeded once
	Username     string      // empty for the default user
	Password     string
	PasswordFile string // replaces Password; read for each connection
	Name         string // connection name, as in CLIENT LIST
	Probe        string // the command that tests a new connection; empty means PING
}

// For returns a copy of d with the TLS setting and the login of an address. Unless d.TLS has a ServerName, the copy
// verifies the certificate against the address's host name. So the caller can resolve that name itself, and pass an
// IP address to Dial.
func (d Dialer) For(address Address) Dialer {
	if address.Password != "" {
		d.Username = address.Username
		d.Password = address.Password
		d.PasswordFile = ""
	}
	if (address.TLS || d.CAFile != nil) && d.TLS == nil {
		d.TLS = &tls.Config{}
	}
	if d.TLS != nil && d.TLS.ServerName == "" {
		d.TLS = d.TLS.Clone()
		d.TLS.ServerName, _, _ = net.SplitHostPort(address.Addr)
	}
	return d
}

// ReadPassword returns the first line of a file. An empty first line is an error.
func ReadPassword(path string) (string, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("read the password file: %w", secretfile.HidePath(err))
	}
	line, _, _ := strings.Cut(string(text), "\n")
	line = strings.TrimSuffix(line, "\r")
	if line == "" {
		return "", fmt.Errorf("the first line of the password file %s is empty", path)
	}
	return line, nil
}

// CAFile is a PEM file with the certificates of the trusted CAs. It is safe for concurrent use.
type CAFile struct {
	Path string
	last atomic.Pointer[x509.CertPool]
}

// Read reads the file. If that fails, it returns the error together with the last pool that it has read successfully.
func (f *CAFile) Read() (*x509.CertPool, error) {
	pem, err := os.ReadFile(f.Path)
	if err != nil {
		return f.last.Load(), err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return f.last.Load(), fmt.Errorf("%s contains no PEM certificate", f.Path)
	}
	f.last.Store(pool)
	return pool, nil
}

// Dial connects to host:port, or to a Unix socket if addr starts with a slash.
// If the server rejects the connection, the password or the probe, the error is an [Error].
func (d Dialer) Dial(ctx context.Context, addr string) (*Conn, error) {
	if d.PasswordFile != "" {
		password, err := ReadPassword(d.PasswordFile)
		if err != nil {
			return nil, err
		}
		d.Password = password
	}

	ctx, cancel := context.WithTimeout(ctx, DialTimeout)
	defer cancel()
	socket, err := d.connect(ctx, addr)
	if err != nil {
		return nil, err
	}

	conn := NewConn(socket)
	// When ctx ends, a deadline in the past interrupts the handshake.
	stop := context.AfterFunc(ctx, func() { socket.SetDeadline(time.Now()) })
	err = d.handshake(conn)
	timedOut := !stop()
	if err == nil && timedOut {
		err = ctx.Err() // the handshake succeeded, but the expired deadline would fail every later command
	}
	if err != nil {
		conn.Abort()
		return nil, err
	}
	return conn, nil
}

func (d Dialer) connect(ctx context.Context, addr string) (net.Conn, error) {
	if strings.HasPrefix(addr, "/") {
		return new(net.Dialer).DialContext(ctx, "unix", addr)
	}
	tcp := &net.Dialer{ // package net sets TCP_NODELAY
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: 10 * time.Second, Interval: 5 * time.Second, Count: 2},
	}
	if d.CAFile != nil {
		d.TLS = d.TLS.Clone()
		d.TLS.RootCAs, _ = d.CAFile.Read() // on an error, keep the previous CAs: the file is probably being replaced
	}
	if d.TLS != nil {
		return (&tls.Dialer{NetDialer: tcp, Config: d.TLS}).DialContext(ctx, "tcp", addr)
	}
	return tcp.DialContext(ctx, "tcp", addr)
}

// handshake logs in, sends the probe and sets the name, all in one round trip. It detects a server that is
// frozen or rejects the connection before the caller sends a command. A failure after that would leave the
// caller unsure whether the command was applied.
func (d Dialer) handshake(conn *Conn) error {
	if d.Password != "" {
		conn.Queue("AUTH", cmp.Or(d.Username, "default"), d.Password)
	}
	conn.Queue(cmp.Or(d.Probe, "PING"))
	if d.Name != "" {
		conn.Queue("HELLO", 2, "SETNAME", d.Name) // unlike CLIENT SETNAME, HELLO needs no permission
	}
	_ = conn.Flush() // if the server has hung up, the reads below return its last reply, which says why

	if d.Password != "" {
		err := conn.receiveStatus()
		if hasCode(err, "ERR") {
			// Replace the server's text. If it is "unknown command", it quotes the arguments, and so the password.
			return Error("ERR the server rejected AUTH; check whether it requires TLS and has a password")
		}
		if err != nil {
			return err
		}
	}

	// A user without permission for the probe has still reached the server.
	err := conn.receiveStatus()
	if err != nil && !hasCode(err, "NOPERM") {
		return err
	}

	if d.Name != "" {
		_, err := conn.ReceiveShallow() // the name is optional, so any reply will do
		return err
	}
	return nil
}

// receiveStatus reads a reply, and returns an error unless it is a status such as OK.
func (c *Conn) receiveStatus() error {
	reply, err := c.ReceiveShallow()
	if err != nil {
		return err
	}
	switch reply := reply.(type) {
	case Simple:
		return nil
	case Error:
		return reply
	}
	return fmt.Errorf("%w: expected a status", ErrProtocol)
}
