package conn

import (
	"context"
	"crypto/tls"
	"errors"
	"maps"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

// Connections per master. They are opened on demand.
const (
	maxConns     = 32 // leaves room for blocking commands sent through Client.Redis
	maxIdleConns = 4
)

// redisOptions returns the go-redis options that all modes share.
func (c *Client) redisOptions() *redis.UniversalOptions {
	o := c.opts
	return &redis.UniversalOptions{
		Addrs:     o.Target.Addrs,
		DB:        o.Target.DB,
		Dialer:    c.dial,
		OnConnect: nameConnection,
		CredentialsProviderContext: func(context.Context) (string, string, error) {
			if o.PasswordFile == "" {
				return o.Target.Username, o.Target.Password, nil
			}
			password, err := readPassword(o.PasswordFile)
			return o.Target.Username, password, notSent(err)
		},

		// Never let go-redis resend a command. The error of a second attempt would hide that the first one may have
		// been executed.
		MaxRetries:   -1,
		MaxRedirects: -1,

		ReadTimeout:           o.Timeout,
		WriteTimeout:          o.Timeout,
		PoolTimeout:           o.Timeout,
		ContextTimeoutEnabled: true,

		PoolSize:         maxConns,
		MaxIdleConns:     maxIdleConns,
		PipelinePoolSize: -1, // no separate pool for pipelines

		// Keep the handshake short, and free of commands that need more permissions.
		Protocol:                 2,
		DisableIdentity:          true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	}
}

// nameConnection shows an operator which connections in CLIENT LIST are ours. Unlike go-redis's option ClientName, it
// does without the name if Redis refuses it.
func nameConnection(ctx context.Context, conn *redis.Conn) error {
	err := notSent(conn.ClientSetName(ctx, "semserver").Err())
	if isMisconfiguration(err) {
		return nil
	}
	return err
}

// lookupOnly is a fake network name that makes go-redis ask the Sentinels for the master's address without
// connecting to the master. go-redis does its lookup as usual and then calls Client.dial, which recognizes the name.
const lookupOnly = "lookup-only"

var errLookupOnly = errors.New("no connection was requested")

// dial is the dialer for all servers, Sentinels included. It reports errors through a failedConn.
func (c *Client) dial(_ context.Context, network, addr string) (net.Conn, error) {
	if network == lookupOnly {
		return failedConn{errLookupOnly}, nil
	}
	conn, err := c.connect(network, addr)
	if err != nil {
		return failedConn{notSent(err)}, nil
	}

	s := &socket{Conn: conn, client: c, addr: addr}
	s.stopClosing = context.AfterFunc(c.ctx, func() { conn.Close() })
	c.socketsMu.Lock()
	defer c.socketsMu.Unlock()
	c.sockets[s] = true
	return s, nil
}

func (c *Client) connect(network, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(c.ctx, c.opts.Timeout)
	defer cancel()
	if !c.opts.Target.TLS {
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	config, err := c.opts.tlsConfig()
	if err != nil {
		return nil, err
	}
	return (&tls.Dialer{Config: config}).DialContext(ctx, network, addr)
}

// disconnect closes all connections to addr. go-redis notices that before it uses them again, and dials new ones.
func (c *Client) disconnect(addr string) {
	c.socketsMu.Lock()
	sockets := slices.Collect(maps.Keys(c.sockets))
	c.socketsMu.Unlock()
	for _, s := range sockets {
		if s.addr == addr {
			_ = s.Close()
		}
	}
}

// socket is a connection that is closed with the Client. Canceling a context does not interrupt
// go-redis's reads, and its own Close waits for some of them.
type socket struct {
	net.Conn
	client      *Client
	addr        string      // as it was dialed, so it may contain a host name
	stopClosing func() bool // stops the AfterFunc that closes the socket with the Client
}

func (s *socket) Close() error {
	s.client.socketsMu.Lock()
	delete(s.client.sockets, s)
	s.client.socketsMu.Unlock()

	s.stopClosing()
	return s.Conn.Close()
}

// SyscallConn lets go-redis see that Redis has closed a connection before it writes to it. Otherwise
// the first call after Redis stops would have an unknown outcome.
func (s *socket) SyscallConn() (syscall.RawConn, error) {
	conn := s.Conn
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	return conn.(syscall.Conn).SyscallConn()
}

// failedConn is a connection whose reads and writes return a dial error. It hides the failure of the dial from
// go-redis. After repeated dial errors, go-redis would stop dialing on demand and retry only once a second, from a
// goroutine that outlives Close.
type failedConn struct{ err error }

func (c failedConn) Read([]byte) (int, error)       { return 0, c.err }
func (c failedConn) Write([]byte) (int, error)      { return 0, c.err }
func (failedConn) Close() error                     { return nil }
func (failedConn) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (failedConn) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (failedConn) SetDeadline(time.Time) error      { return nil }
func (failedConn) SetReadDeadline(time.Time) error  { return nil }
func (failedConn) SetWriteDeadline(time.Time) error { return nil }

// handshakeHook is a redis.Hook that reports a failed handshake as "not executed".
type handshakeHook struct{}

func (handshakeHook) DialHook(next redis.DialHook) redis.DialHook { return next }

// ProcessHook marks a failure of HELLO as "not sent". go-redis returns that error for the command that needed the new
// connection, where it would look like an unknown outcome. If Redis rejects HELLO, the error stays unchanged, so that
// go-redis falls back to AUTH.
func (handshakeHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		err := next(ctx, cmd)
		if cmd.Name() == "hello" && errors.Is(notSent(err), ErrUnavailable) {
			return notSent(err)
		}
		return err
	}
}

func (handshakeHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}
