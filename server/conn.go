package server

import (
	"container/list"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/semaphore"
)

const (
	// releaseBuffersAfter is how long an idle connection keeps its read buffer. The first read without a buffer
	// costs an extra system call, which busy clients should not pay.
	releaseBuffersAfter = time.Second
	// closeTimeout is how long a closing connection tries to deliver its last reply.
	closeTimeout = 200 * time.Millisecond
)

// errWoken ends a read that a wake-up has interrupted.
var errWoken = errors.New("woken")

// conn is a client connection. One goroutine serves it.
type conn struct {
	// These fields never change.
	server        *Server
	id            uint64
	raw           net.Conn // as accepted, without TLS
	remoteAddr    string
	localAddr     string
	remoteIP      string // empty for loopback and Unix sockets
	hasClientCert bool   // the TLS handshake requires a verified certificate
	created       time.Time

	// These fields belong to the connection's goroutine.
	stream   net.Conn  // raw, or TLS on top of it
	socket   *socket   // for system calls that do not block
	peek     *peekConn // nil without TLS
	in       reader
	out      writer
	readErr  error // the client has disconnected; buffered commands are still executed
	writeErr error // a write failed, and the socket is closed
	closing  bool  // close after the next flush
	peeked   bool  // peekTLS has buffered input since the last read
	timeouts timeouts
	pending  *list.Element // in Server.pending; nil once the connection is established
	users    *userSet      // the version of the users that was current at the last check
	user     *acl.User     // Invariant: it is one of users.
	parser   parser
	requests []semaphore.Request // reused by callBackend
	tx       *transaction        // nil outside MULTI
	channels []string            // subscriptions

	// batch holds the pipelined requests that the backend has not seen yet.
	//
	// Invariant: it is executed before any later command writes a reply, so replies keep the order of commands.
	batch []call

	// unsent lists the new grants in out.buf, in the order of their offsets.
	//
	// Invariant: each new grant is either written, at least in part, or revoked.
	unsent []unsentGrant

	// These fields are also used by other goroutines.
	waker       waker
	waits       waitSet
	info        atomic.Pointer[clientInfo]
	blocked     atomic.Pointer[blockedCall] // nil unless a blocking SEM.ACQUIRE is running
	lastCommand atomic.Pointer[command]
	lastRead    atomic.Int64 // Unix milliseconds
}

// clientInfo is the state that CLIENT LIST shows. It is copied on write.
type clientInfo struct {
	name          string
	libName       string
	libVersion    string
	protocol      int // 2 or 3
	subscriptions int
	login         login
}

func (s *Server) newConn(raw net.Conn, tlsConfig *tls.Config) *conn {
	c := &conn{
		server:     s,
		raw:        raw,
		remoteAddr: formatAddr(raw.RemoteAddr()),
		localAddr:  formatAddr(raw.LocalAddr()),
		created:    time.Now(),
		stream:     raw,
		socket:     newSocket(raw),
		in:         reader{pool: &s.buffers},
		out:        writer{pool: &s.buffers},
		parser:     parser{server: s},
		users:      s.users.current.Load(),
		waker:      waker{socket: raw, woken: make(chan struct{}, 1)},
	}
	c.waits.onEnd = c.waker.wake
	c.waits.onOverdue = c.closeOverdue

	if tcp, ok := raw.RemoteAddr().(*net.TCPAddr); ok && !tcp.IP.IsLoopback() {
		c.remoteIP = tcp.IP.String()
	}
	if tlsConfig != nil {
		c.useTLS(tlsConfig)
	}

	c.lastRead.Store(c.created.UnixMilli())
	c.reset()
	return c
}

// serve runs the connection until it is closed. A pipeline takes one read, one call to the backend and one write.
func (c *conn) serve() {
	defer c.server.unregister(c)
	defer c.discardWaits() // after close, so that the client need not wait for the backend
	defer c.close()

	if c.peek != nil && !c.handshake() {
		return
	}

	for {
		c.execBuffered()
		c.flush()
		if c.closing || c.writeErr != nil {
			return
		}
		if err := c.read(); err != nil {
			return
		}
	}
}

// execBuffered executes every complete command in the read buffer.
func (c *conn) execBuffered() {
	for !c.closing && c.writeErr == nil {
		args, err := c.in.readCommand()
		if err != nil {
			// The input cannot be parsed any further. The commands before the error still get their replies.
			c.execBatch()
			c.writeError(err)
			c.closing = true
			return
		}
		if args == nil {
			break
		}

		c.dispatch(args)
		c.flushIfFull()
	}
	c.execBatch()
}

// read blocks until the read buffer has new input.
func (c *conn) read() error {
	if c.peeked {
		c.peeked = false
		return nil
	}
	if c.readErr != nil {
		return c.readErr
	}

	c.in.shrink()
	now := time.Now()
	deadline := c.nextReadDeadline(now)

	// Between commands, keep the buffers only for a moment. Most connections then stay idle for long.
	if c.in.buf != nil && c.in.empty() {
		soon := coarseDeadline(c.timeouts.read, now, releaseBuffersAfter)
		if deadline.IsZero() || soon.Before(deadline) {
			err := c.readUntil(soon)
			if !errors.Is(err, os.ErrDeadlineExceeded) {
				return err
			}
		}
		c.releaseBuffers()
	}

	return c.readUntil(deadline)
}

// readUntil blocks until there is new input, or the deadline passes.
func (c *conn) readUntil(deadline time.Time) error {
	for {
		err := c.readOrWake(deadline)
		if !errors.Is(err, errWoken) {
			return err
		}
	}
}

// readOrWake reads from the socket once. It returns errWoken if a wake-up comes before any input.
func (c *conn) readOrWake(deadline time.Time) error {
	// Shutdown does these two steps in reverse order, so either we see it or it interrupts the read.
	c.setReadDeadline(deadline)
	if c.server.shuttingDown() {
		return semaphore.ErrShutdown
	}

	c.waker.beginRead()
	n, err := c.in.fill(c.stream)
	woken := c.waker.endRead()

	if woken {
		c.timeouts.read = longAgo() // or the next read might skip setting its deadline
		if !c.refreshUser() {
			return errNoAuth
		}
	}
	if n == 0 && woken && errors.Is(err, os.ErrDeadlineExceeded) {
		return errWoken
	}
	if n == 0 {
		return err
	}

	// A read can return input together with an error. The input is executed first.
	c.lastRead.Store(time.Now().UnixMilli())
	c.readErr = err
	return nil
}

// releaseBuffers frees the memory that an idle or blocked connection does not need.
func (c *conn) releaseBuffers() {
	c.in.release()
	c.batch = nil
	c.requests = nil
}

// close closes the connection.
func (c *conn) close() {
	// At shutdown, a client may be in the middle of sending. Idle ones should not delay the shutdown.
	if c.closing || (c.server.shuttingDown() && c.hasUnreadInput()) {
		c.drain()
	}
	c.stream.Close()
}

// hasUnreadInput reports whether the socket has data. It consumes one byte of that.
func (c *conn) hasUnreadInput() bool {
	n, _ := c.socket.readNow(make([]byte, 1))
	return n > 0
}

// drain ends the output and discards the input for a moment. Closing a socket with unread data sends a reset,
// and the client could lose the last reply.
func (c *conn) drain() {
	stream, ok := c.stream.(interface{ CloseWrite() error })
	if !ok {
		return
	}
	if err := stream.CloseWrite(); err != nil {
		return
	}

	c.setReadDeadline(time.Now().Add(closeTimeout))
	_, _ = io.CopyN(io.Discard, c.raw, maxCommandBytes) // ends with the deadline or the client's close
}

// abort closes the socket without TLS's close_notify, which could block. Any goroutine may call it.
func (c *conn) abort() { unwrap(c.raw).Close() }

// reset restores the state of a new connection.
func (c *conn) reset() {
	c.tx = nil
	c.channels = nil
	c.info.Store(&clientInfo{protocol: 2})
	c.logOut(c.users)
}

// updateInfo changes the client's info, and the state that is derived from it.
func (c *conn) updateInfo(change func(*clientInfo)) {
	info := *c.info.Load()
	change(&info)
	c.info.Store(&info)

	c.in.unauthenticated = !info.login.authenticated
	c.out.resp3 = info.protocol == 3
	c.parser.label = c.identity().Label()
}

// formatAddr returns host:port, or "unix" for the unnamed end of a Unix socket.
func formatAddr(a net.Addr) string {
	if a == nil || a.String() == "" || a.String() == "@" {
		return "unix"
	}
	return a.String()
}
