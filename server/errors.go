package server

import (
	"github.com/semserver/semserver/semaphore"
)

// Errors in Redis's exact wording. Client libraries match on some of them.
var (
	errNoAuth      = semaphore.Errorf("NOAUTH", "Authentication required.")
	errHelloNoAuth = semaphore.Errorf("NOAUTH", "HELLO must be called with the client already authenticated, otherwise the "+
		"HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time")
	errWrongPass       = semaphore.Errorf("WRONGPASS", "invalid username-password pair or user is disabled.")
	errNoProto         = semaphore.Errorf("NOPROTO", "unsupported protocol version")
	errExecAborted     = semaphore.Errorf("EXECABORT", "Transaction discarded because of previous errors.")
	errNoPassword      = errorf("AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?")
	errSyntax          = errorf("syntax error")
	errNotInteger      = errorf("value is not an integer or out of range")
	errClusterDisabled = errorf("This instance has cluster support disabled")
)

// Errors that are specific to semserver.
var (
	errProtected = semaphore.Errorf("DENIED", "semserver is running in protected mode: without a password, it only accepts "+
		"local clients. Start it with --password-file or --acl-file, or with --protected-mode no on a trusted network.")
	errMaxClients  = semaphore.Errorf(semaphore.CodeMaxClients, "max number of clients reached")
	errTLSRequired = semaphore.Errorf("DENIED", "this port requires TLS; enable it in the client, as in redis-cli --tls")
	errNoMembers   = errorf("SEM.NODE is only available in cluster mode")

	errMaxUserClients  = semaphore.Errorf(semaphore.CodeMaxClients, "this user has reached its share of --max-clients")
	errTooManyListings = semaphore.Errorf(semaphore.CodeBusy, "too many listings are in progress; retry later")
	errTooManyResults  = semaphore.Errorf(semaphore.CodeQueueFull, "this connection has too many unfetched results; send SEM.POLL")
)

// errorf returns an error with the code ERR.
func errorf(format string, args ...any) error {
	return semaphore.Errorf(semaphore.CodeInvalid, format, args...)
}

func errSubscriberMode(command string) error {
	return errorf("Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context", command)
}
