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
	Reason  LeaseReason // LeaseMaxHold if the grant has expired at MAXHOLD or later, and otherwise LeaseNone
	Deleted bool        // a Delete with Force ended the lease early; one Delete reports at most MaxCount leases
}

// Released identifies the grant that a Release ended.
type Released struct {
	Token int64
	Label string
}

// ChangeKind says what a Change has done.
type ChangeKind uint8

// The kinds of changes. Servers in Redis mode send each other these numbers, so add new ones at the end.
const (
	ChangeCreated  ChangeKind = iota // by a Create
	ChangeResized                    // by a Resize
	ChangeGroup                      // by a SetGroup
	ChangePaused                     // by a Pause, which may also have ended one
	ChangeDeleted                    // by a Delete
	ChangeReleased                   // by a Release with Force
	ChangeRestored                   // a backup has replaced all semaphores; no other field is set
	// ChangeCapacity is a change of a capacity that the clients set. It names the holder whose Acquire.Capacity has caused
	// it, and none if the grants with the lowest one have ended.
	ChangeCapacity
	// ChangeCapacityAwaited means that an Acquire was queued with a lower Capacity than the one in force. Info reports
	// that capacity as soon as the request is next. If it leaves without a grant, the reverse change follows.
	ChangeCapacityAwaited
	// ChangeRedisRestored means that Redis has lost data, and that a server has put the semaphore back.
	ChangeRedisRestored
)

// Change describes the effect of an operator's request, or of a client's capacity. A request that changes nothing has none.
type Change struct {
	Kind ChangeKind
	Key  string
	User string // who sent the request, if it was an operator's

	Group    string // the group that was changed or paused
	HasGroup bool   // Group is valid, even if it is ""

	Before Setup         // with ChangeResized and ChangeGroup; with the two kinds about a capacity, only its Capacity
	After  Setup         // with those, and with ChangeCreated
	Paused time.Duration // with ChangePaused: until the pause ends
	Grant  Expiry        // with ChangeReleased: the grant that has ended; with a capacity: only Holder and Label
}

// Setup is what an operator can set for a semaphore or for a group. What does not apply is unset.
type Setup struct {
	Capacity OptionalInt
	Limit    OptionalInt
	Weight   OptionalInt
	Settings Settings
}

// Tally is what a group has used, for monitoring. A grant adds its cost and the time held when it ends.
type Tally struct {
	Grants   float64
	Refusals float64 // requests that got no permit, and did not wait
	Timeouts float64
	Waited   float64 // seconds
	Held     float64 // seconds, whatever the number of permits
	Cost     float64
}

// Add adds other to t.
func (t *Tally) Add(other *Tally) {
	t.Grants += other.Grants
	t.Refusals += other.Refusals
	t.Timeouts += other.Timeouts
	t.Waited += other.Waited
	t.Held += other.Held
	t.Cost += other.Cost
}

// GroupTally is a Tally with the names of its semaphore and its group.
type GroupTally struct {
	Key   string
	Group string
	Tally
}

// Loss describes a restore after Redis has lost data.
type Loss struct {
	Time       time.Time
	Semaphores int
	Holders    int
	Unrestored int // grants whose permits others had taken
}
