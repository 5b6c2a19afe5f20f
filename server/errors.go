package server

import (
	"github.com/semserver/semserver/semaphore"
)

// Errors in Redis's exact wording. Client libraries match on some of them.
var (
	errHelloNoAuth = semaphore.Errorf("NOAUTH", "HELLO must be called with the client already authenticated, otherwise the "+
		"HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time")
	errNoProto     = semaphore.Errorf("NOPROTO", "unsupported protocol version")
	errExecAborted = semaphore.Errorf("EXECABORT", "Transaction discarded because of previous errors.")
	errNoPassword  = errorf("AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?")
	errSyntax      = errorf("syntax error")
	errNotInteger  = errorf("value is not an integer or out of range")
)

// Errors that are specific to semserver.
var (
	errMaxClients  = semaphore.Errorf(semaphore.CodeMaxClients, "max number of clients reached")
	errTLSRequired = semaphore.Errorf("DENIED", "this port requires TLS; enable it in the client, as with semctl --tls or a rediss:// address")
	errNoMembers   = errorf("SEM.NODE is only available in cluster mode")

	errMaxUserClients  = semaphore.Errorf(semaphore.CodeMaxClients, "this user has reached its share of --max-clients")
	errTooManyListings = semaphore.Errorf(semaphore.CodeBusy, "too many listings are in progress; retry later")
	errNoMemory        = semaphore.Errorf(semaphore.CodeBusy, "other requests are using --max-buffer-bytes; the transaction was discarded, retry later")
)

// errorf returns an error with the code ERR.
func errorf(format string, args ...any) error {
	return semaphore.Errorf(semaphore.CodeInvalid, format, args...)
}
