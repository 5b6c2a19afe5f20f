package session

import (
	"sync/atomic"

	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/semaphore"
)

// Client is all that a session knows of a connection.
type Client interface {
	// Gone reports whether the client has disconnected. It does not block. Only the session's goroutine calls it.
	Gone() bool
	// Abort closes the connection. Any goroutine may call it, and it does not block.
	Abort()
	// Wake interrupts the sleep of [Session.Await], and tells the port that there may be [Session.Results]. Any goroutine
	// may call it, and it does not block.
	Wake()
}

// Peer describes the other end of a connection.
type Peer struct {
	// Address is host:port, for labels and logs.
	Address string
	// Trusted is set for a client that protected mode lets in without a password: a local one, or one with a certificate.
	Trusted bool
}

// Session is the login and the waits of one client. It belongs to one goroutine, except where a method says otherwise.
// That goroutine must call DiscardWaits in the end.
type Session struct {
	// These fields never change.
	service *Service
	client  Client
	peer    Peer

	users    *userSet  // the version of the users that Refresh saw last
	user     *acl.User // the client's user. Invariant: it belongs to users.
	parser   command.Parser
	requests []semaphore.Request // scratch space for a small batch

	// These fields are also used by other goroutines.
	identity atomic.Pointer[identity]
	waits    waitSet
	woken    chan struct{}              // capacity 1; holds a wake-up until the session's goroutine takes it
	unblock  atomic.Pointer[chan error] // receives the reason of Unblock; nil unless a blocking SEM.ACQUIRE is running
}

// identity is who the client says it is. Other goroutines read it, so a change replaces it.
type identity struct {
	login Login
	name  string
}

// Open returns the session of a new client. That is logged in only if the default user needs no password.
func (s *Service) Open(client Client, peer Peer) *Session {
	session := &Session{
		service: s,
		client:  client,
		peer:    peer,
		users:   s.cfg.Users.current.Load(),
		parser:  command.NewParser(&s.cfg.Bounds, &s.templates),
		woken:   make(chan struct{}, 1),
	}
	session.waits.onEnd = session.wake
	session.waits.onOverdue = session.closeOverdue
	session.Reset()
	return session
}

// Identity returns the client's user, name and address. Any goroutine may call it.
func (s *Session) Identity() semaphore.Client {
	id := s.identity.Load()
	return semaphore.Client{User: id.login.user, Name: id.name, Address: s.peer.Address}
}

// SetName sets the client's name, which is part of the default label of its requests.
func (s *Session) SetName(name string) { s.setIdentity(s.identity.Load().login, name) }

func (s *Session) setIdentity(login Login, name string) {
	s.identity.Store(&identity{login: login, name: name})
	s.parser.SetClient(s.Identity())
}

// Mode is the state of a Redis connection, as far as it decides which commands are allowed.
type Mode struct {
	Transaction bool // between MULTI and EXEC
	Subscriber  bool // a RESP2 client has subscriptions
}

// Prepare looks up, authorizes and parses a command, and stores the result in call. The call keeps no reference to
// words. If the command exists, call.Spec is set even when Prepare returns an error.
//
// The order of the checks decides which error a client gets, and is that of Redis.
func (s *Session) Prepare(call *command.Call, words [][]byte, mode Mode) error {
	spec, args, err := s.service.commands.Lookup(words)
	call.Spec = spec

	// Report NOAUTH before any error of the lookup, so that a stranger cannot find out which commands exist.
	allowedBeforeLogin := spec != nil && spec.Has(command.NoAuth)
	if !s.LoggedIn() && !allowedBeforeLogin {
		return ErrNoAuth
	}
	if err != nil {
		return err
	}

	if mode.Transaction && spec.Has(command.NoMulti) {
		return errorf("Command '%s' not allowed inside a transaction", spec.FullName())
	}
	if err := command.Authorize(s.user, spec, args); err != nil {
		return err
	}
	if mode.Subscriber && !spec.Has(command.SubscriberMode) {
		return errorf("Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context",
			spec.FullName())
	}

	// The remaining checks depend on the arguments.
	if err := s.parser.Parse(call, args); err != nil {
		return err
	}
	if mode.Transaction && call.Async() {
		return errorf("ASYNC is not allowed inside a transaction")
	}
	if err := command.AuthorizeCall(s.user, call); err != nil {
		return err
	}
	if check := s.service.cfg.CheckRequest; mode.Transaction && call.Request != nil && check != nil {
		return check(call.Request)
	}
	return nil
}

// errorf returns an error with the code ERR.
func errorf(format string, args ...any) error {
	return semaphore.Errorf(semaphore.CodeInvalid, format, args...)
}
