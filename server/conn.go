package server

import (
	"context"
	"net"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/internal/budget"
	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/internal/limit"
	"github.com/semserver/semserver/internal/socket"
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server/internal/stream"
)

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
	stream     *stream.Stream
	out        *stream.Writer // that of stream
	closing    bool           // the connection closes after the next flush
	slot       *limit.Slot    // in Server.slots
	pinned     bool           // the client has logged in, so its slot cannot be evicted
	users      *userSet       // the version of the users that refreshUser saw last
	user       *acl.User      // the client's user. Invariant: it belongs to users.
	parser     command.Parser
	requests   []semaphore.Request // scratch space for callBackend
	tx         *transaction        // nil outside MULTI
	execMemory int                 // the memory of the transaction that EXEC is executing, or 0
	channels   []string            // the channels that the client has subscribed to

	// batch holds the pipelined requests that the backend has not seen yet.
	//
	// Invariant: the batch is executed before any later command writes a reply, so replies keep the order of
	// commands.
	batch         []command.Call
	batchRequests int // the calls in the batch, other than polls
	batchBytes    int // the size of the batch's commands on the wire
	gatherer      gatherer

	// pages holds the encoded replies to listings, from the backend's answer until they are written.
	pages     [][]byte
	leaveGate func() // set from enterListings until the listings are encoded

	// unsent lists the grants in out.buf that flush may have to revoke, in the order of their offsets. It lists
	// only revocable grants.
	//
	// Invariant: each of these grants is eventually either written, at least in part, or revoked.
	unsent []unsentGrant

	// These fields are also used by other goroutines.
	woken       chan struct{}
	waits       waitSet
	info        atomic.Pointer[clientInfo]
	blocked     atomic.Pointer[blockedCall] // nil unless a blocking SEM.ACQUIRE is running
	lastCommand atomic.Pointer[command.Spec]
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
		stream:     stream.New(sock, &s.streams),
		parser:     command.NewParser(&s.cfg.Bounds, &s.templates),
		users:      s.users.current.Load(),
		woken:      make(chan struct{}, 1),
	}
	c.account = s.buffers.NewAccount(c.remoteAddr, c.socket.Abort)
	c.waits.onEnd = c.wake
	c.waits.onOverdue = c.closeOverdue

	c.out = c.stream.Out()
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
		if c.closing || !c.stream.CanWrite() {
			return
		}
		if err := c.readUntil(c.stream.Deadline()); err != nil {
			return
		}
	}
}

// execBuffered executes every complete command in the read buffer, including those that gather adds to it.
func (c *conn) execBuffered() {
	for !c.closing && c.stream.CanWrite() {
		args, err := c.stream.Next(c.loggedIn())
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

// readUntil blocks until there is new input, or the deadline passes.
func (c *conn) readUntil(deadline time.Time) error {
	for {
		gotInput, err := c.read(deadline)
		if gotInput || err != nil {
			return err
		}
	}
}

// read is [stream.Stream.Read], but it also fails at shutdown, and if the client has lost its login.
func (c *conn) read(deadline time.Time) (gotInput bool, err error) {
	if c.server.shuttingDown() { // a later shutdown wakes the stream
		return false, semaphore.ErrShutdown
	}

	c.beforeRead()
	gotInput, err = c.stream.Read(deadline)
	if !c.keepsLogin() {
		return false, errNoAuth
	}
	return gotInput, err
}

// watch is [stream.Stream.Watch], but a client that has lost its login counts as disconnected.
func (c *conn) watch() (connected bool) {
	c.beforeRead()
	connected = c.stream.Watch()
	return c.keepsLogin() && connected
}

// beforeRead charges the connection's memory, because a read can block.
func (c *conn) beforeRead() {
	c.chargeBuffers()

	// A read returns at once while the client keeps sending, so hundreds of large requests would each run to their end
	// before a small one gets a CPU. Let them take turns instead.
	if c.account.Charged() {
		runtime.Gosched()
	}
}

// keepsLogin applies reloaded users, which wake the stream. If they reject the client, it closes the connection.
func (c *conn) keepsLogin() bool {
	if c.refreshUser() {
		return true
	}
	c.stream.Abort()
	return false
}

func (c *conn) loggedIn() bool { return c.info.Load().login.authenticated }

// wake makes the connection's goroutine look at its waits. Any goroutine may call it.
func (c *conn) wake() {
	select {
	case c.woken <- struct{}{}:
	default:
	}
	c.stream.Wake()
}

// disconnected reports whether the client has closed or half-closed the connection. It does not block.
func (c *conn) disconnected() bool {
	if c.isSession {
		return c.socket.PeerClosed()
	}
	return c.stream.Gone()
}

// whileConnected runs a slow operation, and cancels its context if the client disconnects. It returns when the
// operation has returned.
func (c *conn) whileConnected(operation func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		operation(ctx)
		cancel()
		c.wake()
	}()

	for ctx.Err() == nil && !c.server.shuttingDown() {
		connected := c.watch()
		if !connected {
			cancel()
		}
	}
	<-done
}

// releaseBuffers frees the memory that an idle or blocked connection does not need.
func (c *conn) releaseBuffers() {
	c.batch = nil
	c.requests = nil
}

// close closes the connection, and tries not to lose the last reply.
func (c *conn) close() {
	// At shutdown, linger only for the clients that are still sending. Idle clients should not delay the shutdown.
	if c.closing || (c.server.shuttingDown() && c.stream.ReadAvailable()) {
		c.socket.Linger()
	}
	c.socket.Close()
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

	c.out.SetRESP3(info.protocol == 3)
	c.parser.SetClient(c.identity())
}

// formatAddr returns host:port, or "unix" for the unnamed end of a Unix socket.
func formatAddr(a net.Addr) string {
	if a == nil || a.String() == "" || a.String() == "@" {
		return "unix"
	}
	return a.String()
}

// client returns who the connection is to a gate.
func (c *conn) client() limit.Client { return limit.Client{User: c.user.Name, Address: c.socket.IP()} }
