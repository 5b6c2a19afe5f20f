package history

import (
	"fmt"
	"strings"
	"time"
)

// Kind is the name of a command, without the "SEM." prefix.
type Kind string

// The recorded commands.
const (
	Acquire Kind = "ACQUIRE"
	Renew   Kind = "RENEW"
	Release Kind = "RELEASE"
	Check   Kind = "CHECK"
	Cancel  Kind = "CANCEL"
	Waiters Kind = "WAITERS"
	Info    Kind = "INFO"
	Resize  Kind = "RESIZE" // a call of the Go client, which may send the command several times
)

// Op is a request and its result.
type Op struct {
	Client  int // each client has at most one request in flight
	Node    int // node that received the request; 0 for Resize
	Kind    Kind
	Key     string
	Holder  string
	Token   int64 // 0 if the request has no token
	Permits int64
	Lease   time.Duration
	Wait    time.Duration
	Fresh   bool

	Capacity int64 // for Resize; no two have the same

	Call   time.Duration
	Return time.Duration
	Result Result
}

// Outcome classifies a result by whether the request took effect.
type Outcome string

const (
	// Done means that the request succeeded.
	Done Outcome = "done"
	// Null means that no grant was delivered in time. One may have expired unseen.
	Null Outcome = "null"
	// Rejected means that the request failed and had no effect.
	Rejected Outcome = "rejected"
	// Unknown means that the request may have taken effect, or still may.
	Unknown Outcome = "unknown"
)

// Result codes for requests that received no reply.
const (
	Broken   = "broken"  // the connection failed
	HungUp   = "hung up" // the client disconnected on purpose
	TimedOut = "timeout" // the client's read timed out
)

// Result is a parsed reply.
type Result struct {
	Outcome  Outcome
	Code     string   // for Rejected and Unknown
	Text     string   // for Rejected and Unknown
	Grant    Grant    // for Acquire
	Number   int64    // for Renew, Release, Check and Cancel
	Queue    []string // for Waiters: holder IDs in queue order
	Counters Counters // for Info
}

// Grant is the reply to an Acquire.
type Grant struct {
	Holder   string
	Token    int64
	Slots    []int64
	Lease    time.Duration // time remaining
	Replayed bool
}

// Counters holds the recorded fields of SEM.INFO.
type Counters struct {
	Capacity, InUse, Available, Holders, Waiters int64
}

// String formats o as one log line.
func (o Op) String() string {
	return fmt.Sprintf("%s - %s  client %d, node %d: %s = %s", timestamp(o.Call), timestamp(o.Return), o.Client, o.Node, o.command(), o.Result.format(o.Kind))
}

func timestamp(d time.Duration) string { return fmt.Sprintf("%9.4f", d.Seconds()) }

func (o Op) command() string {
	args := []string{string(o.Kind), o.Key, o.Holder}
	if o.Token != 0 {
		args = append(args, fmt.Sprint("TOKEN ", o.Token))
	}
	if o.Kind == Acquire {
		args = append(args, fmt.Sprint("PERMITS ", o.Permits))
	}
	if o.Kind == Resize {
		args = append(args, fmt.Sprint("CAPACITY ", o.Capacity))
	}
	if o.Lease != 0 {
		args = append(args, fmt.Sprint("LEASE ", o.Lease.Milliseconds()))
	}
	if o.Wait != 0 {
		args = append(args, fmt.Sprint("WAIT ", o.Wait.Milliseconds()))
	}
	if o.Fresh {
		args = append(args, "FRESH")
	}
	return strings.Join(args, " ")
}

func (r Result) format(kind Kind) string {
	switch {
	case r.Outcome == Null:
		return "null"
	case r.Outcome != Done:
		return fmt.Sprintf("%s (%s %s)", r.Outcome, r.Code, r.Text)
	case kind == Resize:
		return "OK"
	case kind == Acquire:
		return fmt.Sprintf("%+v", r.Grant)
	case kind == Waiters:
		return fmt.Sprint(r.Queue)
	case kind == Info:
		return fmt.Sprintf("%+v", r.Counters)
	}
	return fmt.Sprint(r.Number)
}
