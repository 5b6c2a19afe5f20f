package semaphore

import (
	"strings"
	"time"
)

// Client identifies the sender of a request.
type Client struct {
	User    string
	Name    string // from CLIENT SETNAME; may be empty
	Address string // host:port, or "unix"
}

// Label returns the default label, which a request gets if it has no LABEL.
func (c Client) Label() string { return strings.TrimSpace(c.Name + " " + c.Address) }

// MatchesLabel reports whether label is the [Client.Label] of a client with the same name on the same host. It ignores
// the port, because a client with a connection pool can acquire on one connection and release on another.
func (c Client) MatchesLabel(label string) bool {
	own := c.Label()
	if !strings.Contains(c.Address, ":") {
		return label == own // a Unix socket has no port
	}
	upToPort := strings.TrimRight(own, "0123456789")
	return strings.HasPrefix(label, upToPort)
}

// Expiry describes a grant whose lease has expired.
type Expiry struct {
	Key     string
	Holder  string
	Token   int64
	Permits int64
	Held    time.Duration // from the grant to the end of the lease
	Label   string
	Deleted bool // a Delete with Force ended the lease early; one Delete reports at most MaxCount leases
}

// Released identifies the grant that a Release ended.
type Released struct {
	Token int64
	Label string
}
