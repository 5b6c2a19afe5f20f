package membership

import (
	"errors"

	"github.com/semserver/semserver/cluster/internal/storage"
)

var (
	errStarting     = errors.New("the node is starting")
	errNoCluster    = errors.New("this node has not joined a cluster yet")
	errListening    = errors.New("listening for an existing cluster")
	errJoinRejected = errors.New("join rejected")
	errStandalone   = errors.New("this node has no peers; start it with --peer-listen")
)

// code is an error that callers act on. An RPC response carries the code itself, so errors.Is also matches it on the
// calling node. Other errors cross the network only as text.
type code string

const (
	// The request had no effect and can be retried.
	errNoLeader code = "no-leader" // also the answer of a node that is not the leader
	errBusy     code = "busy"
	errTimeout  code = "timeout"

	// The request may have taken effect, or may still do so.
	errUncertain code = "uncertain"

	// The node that asked to join must stop.
	errRemoved   code = "removed"
	errDuplicate code = "duplicate"
)

func (c code) Error() string {
	switch c {
	case errNoLeader:
		return "no leader can be reached"
	case errBusy:
		return "another membership change is in progress"
	case errTimeout:
		return "timed out before the change started"
	case errUncertain:
		return "outcome unknown"
	case errRemoved:
		return storage.ErrRemoved.Error()
	case errDuplicate:
		return "another process has this node's ID: a copy of its data directory is in use; stop one of them and start it on an empty directory"
	}
	return string(c)
}

// codeOf returns the code that err wraps, or "".
func codeOf(err error) code {
	c, _ := errors.AsType[code](err)
	return c
}

// temporary reports whether err is a transient failure, as opposed to a rejection.
func temporary(err error) bool {
	c := codeOf(err)
	return c == errNoLeader || c == errBusy || c == errTimeout || c == errUncertain
}
