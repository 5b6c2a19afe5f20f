package server

import (
	"container/list"
	"errors"
	"net"
	"os"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/internal/budget"
	"github.com/semserver/semserver/internal/socket"
	"github.com/semserver/semserver/semaphore"
)

const (
	// releaseBuffersAfter is how long an idle connection keeps its read buffer. Without a buffer, the next command
	// costs an extra system call (see reader.fill), so a busy connection should keep its buffer.
	releaseBuffersAfter = time.Second
)

// errWoken is the result of a read that waker.wake has interrupted.
var errWoken = errors.New("woken")

// conn is a client connection. One goroutine serves it.
type conn struct {
	// These fields never change.
	server     *Server
	id         uint64
	socket     *socket.Conn
	remoteAddr string
	localAddr  string
	isSession  bool // the connection belongs to a Session
	created    time.Time
	account    *budget.Account // in Config.Buffers

	// These fields belong to the connection's goroutine.
	in         reader
	out        writer
	readErr    error // set once there is no more input to read; the commands in the buffer are still executed
	writeErr   error // set once a write has failed; the socket is then closed
	closing    bool  // the connection closes after the next flush
	peeked     bool  // a nonblocking read has added input to the buffer, so the next read need not wait for more
	timeouts   timeouts
	pending    *list.Element // this connection's entry in Server.pending; nil once it is established
	users      *userSet      // the version of the users that refreshUser saw last
	user       *acl.User     // the client's user. Invariant: it belongs to users.
	parser     parser
	requests   []semaphore.Request // scratch space for callBackend
	tx         *transaction        // nil outside MULTI
	execMemory int                 // the memory of the transaction that EXEC is executing, or 0
	usage      *usage              // counts this connection; nil until it is established
	channels   []string            // the channels that the client has subscribed to

	// batch holds the pipelined requests that the backend has not seen yet.
	//
	// Invariant: the batch is executed before any later command writes a reply, so replies keep the order of
	// commands.
	batch         []call
	batchRequests int // the calls in the batch, other than polls
	batchBytes    int // the size of the batch's commands on the wire
	gatherer      gatherer

	// pages holds the encoded replies to listings, from the backend's answer until they are written.
	pages [][]byte

	// unsent lists the grants in out.buf that flush may have to revoke, in the order of their offsets. It lists
	// only revocable grants.
	//
	// Invariant: each of these grants is eventually either written, at least in part, or revoked.
	unsent []unsentGrant

	// These fields are also used by other goroutines.
	waker       waker
	waits       waitSet
	info        atomic.Pointer[clientInfo]
	blocked     atomic.Pointer[blockedCall] // nil unless a blocking SEM.ACQUIRE is running
	lastCommand atomic.Pointer[command]
	lastRead    atomic.Int64 // when input last arrived, in Unix milliseconds
}

// clientInfo is the state that CLIENT LIST shows. Other goroutines read it, so updateInfo replaces it with a changed
// copy instead of modifying it.
type clientInfo struct {
	name          string
	libName       string
	libVersion    string
	protocol      int // 2 or 3
	subscriptions int
	login         login
}

func (s *Server) newConn(sock *socket.Conn) *conn {
	c := &conn{
		server:     s,
		socket:     sock,
		remoteAddr: formatAddr(sock.RemoteAddr()),
		localAddr:  formatAddr(sock.LocalAddr()),
		created:    time.Now(),
		in:         reader{pool: &s.pool},
		out:        writer{pool: &s.pool},
		parser:     parser{server: s},
		users:      s.users.current.Load(),
		waker:      waker{socket: sock, woken: make(chan struct{}, 1)},
	}
	c.account = s.buffers.NewAccount(c.remoteAddr, c.socket.Abort)
	c.waits.onEnd = c.waker.wake
	c.waits.onOverdue = c.closeOverdue

	c.lastRead.Store(c.created.UnixMilli())
	c.reset()
	return c
}

// serve runs the connection until it is closed. Commands that arrive together normally share one read, one call to
// the backend and one write.
func (c *conn) serve() {
	defer c.server.unregister(c)
	defer c.account.Set(0)
	defer c.discardWaits() // runs after close, because it waits for the backend and the client should not
	defer c.close()

	if c.socket.UsesTLS() && !c.handshake() {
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

// execBuffered executes every complete command in the read buffer, including those that gather adds to it.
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
			if c.gather() {
				continue
			}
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

	// The client is between commands. If it stays silent for releaseBuffersAfter, it will probably be idle for a
	// long time, so release the buffers before waiting any longer.
	if c.in.buf != nil && c.in.empty() {
		releaseAt := socket.CoarseDeadline(c.timeouts.read, now, releaseBuffersAfter)
		if deadline.IsZero() || releaseAt.Before(deadline) {
			err := c.readUntil(releaseAt)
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
	// Set the deadline first, then check for a shutdown. Shutdown does the opposite: it closes s.shutdown, then sets
	// a deadline in the past. So either the check sees the shutdown, or Shutdown's deadline interrupts the read.
	c.setReadDeadline(deadline)
	if c.server.shuttingDown() {
		return semaphore.ErrShutdown
	}

	// A read returns at once while the client keeps sending, so hundreds of large requests would each run to their end
	// before a small one gets a CPU. Let them take turns instead.
	c.chargeBuffers()
	if c.account.Charged() {
		runtime.Gosched()
	}

	c.waker.beginRead()
	n, err := c.in.fill(c.socket)
	woken := c.waker.endRead()

	if woken {
		// The waker has changed the socket's deadline. Record that, because setReadDeadline skips a deadline
		// that it believes to be set already.
		c.timeouts.read = longAgo()

		// The wake-up may come from a reload of the users.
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

	// A read can return input together with an error. Keep the error for the next read, so that the input is
	// executed first.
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

// close closes the connection, and tries not to lose the last reply.
func (c *conn) close() {
	// At shutdown, linger only for the clients that are still sending. Idle clients should not delay the shutdown.
	if c.closing || (c.server.shuttingDown() && c.hasUnreadInput()) {
		c.socket.Linger()
	}
	c.socket.Close()
}

// hasUnreadInput reports whether the socket has data to read. It discards the first byte of that data, so call it
// only on a connection that is closing.
func (c *conn) hasUnreadInput() bool {
	n, _ := c.socket.ReadNow(make([]byte, 1))
	return n > 0
}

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
	c.parser.user = info.login.user
	c.parser.label = c.identity().Label()
}

// formatAddr returns host:port, or "unix" for the unnamed end of a Unix socket.
func formatAddr(a net.Addr) string {
	if a == nil || a.String() == "" || a.String() == "@" {
		return "unix"
	}
	return a.String()
}
