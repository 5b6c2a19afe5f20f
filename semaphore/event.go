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
