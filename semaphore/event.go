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
	Group   string
	Deleted bool // a Delete with Force ended the lease early; one Delete reports at most MaxCount leases
}

// Released identifies the grant that a Release ended.
type Released struct {
	Token int64
	Label string
}

// ChangeKind says what a Change has done.
type ChangeKind uint8

// The kinds of changes.
const (
	ChangeCreated  ChangeKind = iota // by a Create
	ChangeResized                    // by a Resize
	ChangeGroup                      // by a SetGroup
	ChangePaused                     // by a Pause, which may also have ended one
	ChangeDeleted                    // by a Delete
	ChangeReleased                   // by a Release with Force
	ChangeRestored                   // a backup has replaced all semaphores; no other field is set
)

// Change describes the effect of an operator's request. A request that changes nothing has none.
type Change struct {
	Kind ChangeKind
	Key  string
	User string // who sent the request

	Group    string // the group that was changed or paused
	HasGroup bool   // Group is valid, even if it is ""

	Before Setup         // with ChangeResized and ChangeGroup
	After  Setup         // with those, and with ChangeCreated
	Paused time.Duration // with ChangePaused: until the pause ends
	Grant  Expiry        // with ChangeReleased: the grant that has ended
}

// Setup is what an operator can set for a semaphore or for a group. What does not apply is unset.
type Setup struct {
	Capacity OptionalInt
	Limit    OptionalInt
	Weight   OptionalInt
	Settings Settings
}
