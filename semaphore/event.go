package semaphore

import "time"

// Client identifies the sender of a request.
type Client struct {
	User    string
	Name    string // from CLIENT SETNAME; may be empty
	Address string // host:port, or "unix"
}

// Expiry describes a grant whose lease has expired.
type Expiry struct {
	Key, Holder string
	Token       int64
	Permits     int64
	Held        time.Duration // from the grant to the end of the lease
	Label       string
	Deleted     bool // a forced Delete ended the lease early; it reports at most MaxCount leases
}

// Released identifies the grant that a Release ended.
type Released struct {
	Token int64
	Label string
}
