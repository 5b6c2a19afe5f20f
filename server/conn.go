package server

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/internal/bufferlimit"
	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/internal/limit"
	"github.com/semserver/semserver/internal/session"
	"github.com/semserver/semserver/internal/socket"
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server/internal/stream"
)

// conn is a client connection. One goroutine serves it.
type conn struct {
	// These fields never change once the connection is registered.
	server  *Server
	id      uint64
	created time.Time
	socket  *socket.Conn
	stream  *stream.Stream
	out     *stream.Writer // that of stream
	session *session.Session
	slot    *limit.Slot          // in Server.slots
	account *bufferlimit.Account // in Server.buffers

	// These fields belong to the connection's goroutine.
	closing  bool         // the connection closes after the next flush
	pinned   bool         // the client has logged in at least once, so its slot cannot be evicted
	tx       *transaction // nil outside MULTI
	reserved int          // bytes that the buffer limiter has granted until the next flush
	channels []string     // the channels that the client has subscribed to

	// commandsBeforeLogin counts the commands that the client has sent without being logged in. Only a
	// login resets the count.
	commandsBeforeLogin int

	// batch holds the pipelined requests that the backend has not seen yet.
	//
	// Invariant: the batch is executed before any later command writes a reply, so replies keep the order of
	// commands.
	batch batch

	// pages holds the encoded replies to listings, from the backend's answer until they are written.
	pages     [][]byte
	leaveGate []func() // one from each enterListings, until the listings are encoded

	// unsent lists the revocable grants in the write buffer, in the order of their offsets.
	//
	// Invariant: each of these grants is eventually either written, at least in part, or revoked.
	unsent []unsentGrant

	// CLIENT LIST reads these fields from other goroutines.
	info        atomic.Pointer[clientInfo]
	lastCommand atomic.Pointer[command.Spec]
}

// clientInfo is the state that CLIENT LIST shows. Other goroutines read it, so updateInfo replaces it with a changed
// copy instead of modifying it.
type clientInfo struct {
	libName       string
	libVersion    string
	protocol      int // 2 or 3
	subscriptions int
}

func (s *Server) newConn(sock *socket.Conn) *conn {
	peer := session.Peer{Address: sock.Address(), Trusted: sock.Trusted()}

	c := &conn{server: s, created: time.Now(), socket: sock}
	c.stream = stream.New(sock, &s.streams)
	c.out = c.stream.Out()
	c.session = s.sessions.Open(c.stream, peer)
	c.account = s.buffers.NewAccount(peer.Address, sock.Abort)
	c.info.Store(&clientInfo{protocol: 2})
	return c
}

// serve runs the connection until it is closed. Commands that arrive together normally share one read, one call to
// the backend and one write.
func (c *conn) serve() {
	defer c.server.unregister(c)
	defer c.account.Set(0)
	defer c.session.DiscardWaits() // runs after close, because it waits for the backend and the client should not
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

// execBuffered executes every complete command in the read buffer, including those that extendBatch adds to it.
func (c *conn) execBuffered() {
	for !c.closing && c.stream.CanWrite() {
		args, err := c.nextCommand(c.session.LoggedIn())
		if err != nil {
			// The input cannot be parsed any further. The commands before the error still get their replies.
			c.execBatch()
			c.writeError(err)
			c.closing = true
			return
		}
		if args == nil {
			if c.extendBatch() {
				continue
			}
			break
		}
		if len(args) == 0 {
			continue
		}

		c.dispatch(args)
		if !c.hasRoom() {
			c.execBatch()
			c.flush()
		}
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
	// Commands that have been received are still executed. A later shutdown wakes the stream.
	if c.server.shuttingDown() && !c.stream.HasUnseenInput() {
		return false, semaphore.ErrShutdown
	}

	c.beforeRead()
	gotInput, err = c.stream.Read(deadline)
	if !c.keepsLogin() {
		return false, session.ErrNoAuth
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
	c.stream.Shrink()
	c.chargeBuffers()

	// A read returns at once while the client keeps sending, so hundreds of large requests would each run to their end
	// before a small one gets a CPU. Let them take turns instead.
	if c.account.Charged() {
		runtime.Gosched()
	}
}

// keepsLogin applies reloaded users, which wake the stream. If they reject the client, it closes the connection.
func (c *conn) keepsLogin() bool {
	if c.session.Refresh() {
		return true
	}
	c.stream.Abort()
	return false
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
		c.stream.Wake()
	}()

	for ctx.Err() == nil && !c.server.shuttingDown() {
		connected := c.watch()
		if !connected {
			cancel()
		}
	}
	<-done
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
	c.out.SetRESP3(false)
	c.session.Reset()
}

// updateInfo changes the client's info, and the state that is derived from it.
func (c *conn) updateInfo(change func(*clientInfo)) {
	info := *c.info.Load()
	change(&info)
	c.info.Store(&info)

	c.out.SetRESP3(info.protocol == 3)
}

// client returns the user and address that identify this client to limit.Gate.
func (c *conn) client() limit.Client {
	return limit.Client{User: c.session.User().Name, Address: c.socket.IP()}
}
