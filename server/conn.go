package server

import (
	"cmp"
	"container/list"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server/acl"
)

const (
	// keepRun is how much room for runs an idle connection keeps.
	keepRun = 16
	// restAfter is how long a silent connection keeps its read buffer, at most. Borrowing one anew
	// costs a system call more, which a client that speaks often should not pay.
	restAfter = time.Second
)

var (
	// errQuit ends a connection after its replies have been written.
	errQuit = errors.New("connection is to be closed")
	// errStopping ends a connection because the server stops.
	errStopping = errors.New("server is stopping")
)

// conn is one client. Its fields belong to the goroutine that serves it, but for those at the end.
type conn struct {
	server *Server
	wire   net.Conn // as it was accepted: others may interrupt and close it
	net    net.Conn // what is read and written: the same, or TLS over it
	socket *socket
	tap    *tap // beneath TLS; nil: there is none
	id     uint64
	remote string
	local  string
	born   time.Time

	in        reader
	out       output
	gone      error     // the client has hung up; what was read before is still carried out
	broken    error     // a reply could not be written: nothing more will be
	certified bool      // has had to show a certificate
	astray    bool      // speaks without TLS to a port with it
	overheard bool      // more has been read since commands were last looked for
	settled   bool      // has completed a command
	arrived   bool      // is no newcomer any more
	unknown   time.Time // since when it has been expected to say who it is
	partial   time.Time // when the command being received was first found incomplete
	readBy    time.Time // the deadlines in force; zero: none
	writeBy   time.Time
	users     *acl.Users // as the client was last looked at
	user      *acl.User  // who it is
	rules     rules
	words     arguments // of the command that is being parsed
	run       []call
	requests  []semaphore.Request
	multi     *transaction
	silence   silence
	channels  subscriptions // changed under mu, by this goroutine alone
	tracking  tracking

	waiting atomic.Pointer[wait]    // the command that stands in line
	spoke   atomic.Int64            // when the client was last heard, in Unix milliseconds
	last    atomic.Pointer[command] // what it said

	loggedOut atomic.Bool // disconnected because its credentials are no longer valid

	newcomer *list.Element // among Server.newcomers, whose lock guards it

	mu    sync.Mutex // guards what follows
	shown identity
}

// identity is what a client says about itself, for others to see.
type identity struct {
	name, libName, libVersion string
	db, proto                 int
	login                     login
}

// serve reads and carries out commands until the connection ends, and closes it.
func (c *conn) serve() {
	defer c.close()
	if !c.shakeHands() {
		return
	}
	for {
		err := c.execute()
		if e := c.flush(); err == nil {
			err = e
		}
		if errors.Is(err, errQuit) {
			c.linger()
		}
		if err != nil {
			return
		}
		if err := c.read(); err != nil {
			return
		}
	}
}

// close says farewell where that is of use: under TLS it may take seconds.
func (c *conn) close() {
	if c.broken != nil {
		c.cut()
		return
	}
	c.net.Close()
}

// execute carries out every command that has been received completely.
func (c *conn) execute() error {
	for {
		args, err := c.in.next()
		if err != nil {
			return c.breach(err)
		}
		if args == nil {
			return c.carryOut()
		}
		if err := c.dispatch(args); err != nil {
			return err
		}
	}
}

// dispatch adds a request to the run, or carries out the run and then the command.
func (c *conn) dispatch(args [][]byte) error {
	c.settled, c.partial = true, time.Time{}
	c.arrive()
	if c.users != c.server.users.current.Load() && !c.recognise() {
		return cmp.Or(c.carryOut(), errQuit)
	}
	if c.silence.next {
		return c.unheard(args)
	}
	cmd, refusal := c.resolve(args)
	if refusal != nil && c.server.table.isExec(args[0]) {
		c.multi, refusal = nil, errExecRefused(refusal)
	}
	if c.multi != nil && (refusal != nil || !cmd.flags.has(flagNoQueue)) {
		return c.multi.add(c, cmd, args, refusal)
	}
	if refusal == nil {
		c.server.metrics.commands[cmd.index].Inc()
	}
	if refusal == nil && cmd.parse != nil {
		var q call
		if q, refusal = cmd.request(&c.rules, &c.words, args[1:]); refusal == nil {
			return c.enlist(q)
		}
	}
	if err := c.carryOut(); err != nil {
		return err
	}
	if refusal != nil {
		c.refuse(refusal)
		return nil
	}
	return cmd.run(c, args)
}

// resolve finds the command, and the reason why it may not be carried out.
func (c *conn) resolve(args [][]byte) (*command, *semaphore.Error) {
	if c.astray {
		return nil, errAstray
	}
	cmd := c.server.table.find(args[0])
	if c.in.anon && (cmd == nil || !cmd.flags.has(flagNoAuth)) {
		return nil, errNoAuth
	}
	if cmd == nil {
		return nil, errUnknown(args)
	}
	if !cmd.fits(len(args)) {
		return nil, errWrongNumber(cmd.name)
	}
	if len(args) > 1 && cmd.byName != nil {
		sub := cmd.sub(args[1])
		if sub == nil {
			return nil, errUnknownSub(cmd, args[1])
		}
		if !sub.fits(len(args)) {
			return nil, errWrongNumber(cmd.name + "|" + sub.name)
		}
		cmd = sub
	}
	if c.multi != nil && cmd.flags.has(flagNoMulti) {
		return nil, semaphore.Errorf(semaphore.CodeInvalid, "Command '%s' not allowed inside a transaction", cmd.full)
	}
	if why := forbids(c.user, cmd, args); why != nil {
		c.server.denials.add(c, *why, c.user.Name)
		return nil, why.refusal()
	}
	if c.channels.confined(c.out.proto) && !cmd.flags.has(flagSubscribed) {
		return nil, errConfined(cmd.full)
	}
	if c.last.Load() != cmd { // looking costs far less than storing
		c.last.Store(cmd)
	}
	return cmd, nil
}

// enlist adds a request to the run, and carries the run out where it must end.
func (c *conn) enlist(q call) error {
	c.run = append(c.run, q)
	if q.last || len(c.run) == semaphore.MaxBatch {
		return c.carryOut()
	}
	return nil
}

// carryOut passes the run to the backend and encodes its replies.
func (c *conn) carryOut() error {
	if len(c.run) == 0 {
		return c.relieve()
	}
	w := c.mayWait()
	defer c.waiting.Store(nil)
	if w != nil && c.hungUp() {
		return c.leaveUnasked()
	}
	for i, r := range c.decide() {
		q := &c.run[i]
		if line, ok := r.Value.(*semaphore.Waiting); ok {
			return c.await(*q, line, w)
		}
		c.server.metrics.decided(q.request, r)
		c.out.answer(q, r)
	}
	c.decided()
	return c.relieve()
}

// decide passes the run to the backend, which decides or at least enqueues each request.
func (c *conn) decide() []semaphore.Reply {
	if len(c.run) == 0 {
		return nil
	}
	for i := range c.run {
		c.requests = append(c.requests, c.run[i].request)
	}
	return c.server.backend.Do(c.requests)
}

// decided forgets a run whose replies are encoded.
func (c *conn) decided() {
	clear(c.run)
	clear(c.requests)
	c.run, c.requests = c.run[:0], c.requests[:0]
}

// refuse answers a command that was not carried out.
func (c *conn) refuse(e *semaphore.Error) {
	c.server.metrics.refused(e.Code)
	c.out.fail(e)
}

// breach answers a breach of the protocol, behind the commands that came before it.
func (c *conn) breach(err error) error {
	if e := c.carryOut(); e != nil {
		return e
	}
	if c.astray {
		c.refuse(errAstray)
		return errQuit
	}
	c.refuse(semaphore.Errorf(semaphore.CodeInvalid, "%v", err))
	return errQuit
}
