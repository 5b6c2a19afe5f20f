package membership

import (
	"time"

	"github.com/semserver/semserver/cluster/internal/storage"
)

// Roles of a [Member], in addition to Raft's "follower" and "candidate".
const (
	RoleLeader      = "leader"
	RoleUnreachable = "unreachable" // the member has missed a poll, and has not answered for three seconds
	RoleUnknown     = "unknown"     // the member is starting, or it is too early to call it unreachable

	roleStarting = "starting" // answers probes, but does not take part in Raft yet
)

// Checksum is the checksum of a node's state machine after it applied the entry at Index.
type Checksum struct {
	Index uint64 `json:"index"`
	Sum   uint64 `json:"sum"`
	// Copied means that the node has received its state from another node; see storage.Identity.CopiedAt.
	Copied bool `json:"copied,omitempty"`
}

// WriteStatus says how well a node writes to its disk and, if it leads, to the cluster's log.
type WriteStatus struct {
	DiskFailing bool          `json:"disk_failing,omitempty"` // see storage.Store.Health
	DiskLatency time.Duration `json:"disk_latency,omitempty"` // see storage.Store.Latency
	// ApplyLatency is like DiskLatency, for applying an entry. nodeInfo.Applied does not show a slow state machine,
	// because Raft counts an entry as applied as soon as the entry is queued for the state machine.
	ApplyLatency time.Duration `json:"apply_latency,omitempty"`
	// CommitsStalled is set if the node leads but commits nothing. If the node gives up its leadership for that reason,
	// the flag stays set until the node has recovered.
	CommitsStalled bool `json:"commits_stalled,omitempty"`
}

// metadata is the part of nodeInfo that changes only when a node restarts.
type metadata struct {
	ID          string       `json:"id"`
	Label       string       `json:"label"`
	UniqueLabel bool         `json:"unique_label"`
	Address     string       `json:"address"` // advertised peer address
	Version     string       `json:"version"`
	Versions    VersionRange `json:"versions"`
}

// sameLabel reports whether two nodes claim the same unique label.
func sameLabel(a, b metadata) bool { return a.UniqueLabel && b.UniqueLabel && a.Label == b.Label }

// nodeInfo is what a node reports about itself when it is probed.
type nodeInfo struct {
	metadata
	Process  string `json:"process"`   // random for each start; tells two processes with one ID apart
	Cluster  string `json:"cluster"`   // its cluster ID; only a reservation unless HasState is set
	HasState bool   `json:"has_state"` // it has stored a term or an entry

	Expect      int      `json:"expect"`                 // its BootstrapExpect
	Pinned      bool     `json:"pinned,omitempty"`       // its reservation cannot expire; see localNode.pin
	Peers       []string `json:"peers,omitempty"`        // addresses that recently contacted this empty node
	ListsCaller bool     `json:"lists_caller,omitempty"` // its configuration includes the probing node

	Role      string           `json:"role"`               // its Raft role, or roleStarting
	Leader    storage.NodeAddr `json:"leader"`             // zero if it knows of none
	Draining  bool             `json:"draining,omitempty"` // it is about to stop, and must not become the leader
	Applied   uint64           `json:"applied"`            // index of the last applied entry
	LastIndex uint64           `json:"last_index"`         // index of the last stored entry
	Checksum  Checksum         `json:"checksum,omitzero"`
	Writes    WriteStatus      `json:"writes,omitzero"`
	Uptime    time.Duration    `json:"uptime"`

	// Lag is how many entries the node has yet to apply. The leader adds it when it polls; nil otherwise.
	Lag *int64 `json:"lag,omitempty"`
}

// answered reports whether the info is the node's own answer, and not mere metadata or the zero nodeInfo.
func (i nodeInfo) answered() bool { return i.Role != "" }

// running reports whether the node runs Raft. It is false for the zero nodeInfo.
func (i nodeInfo) running() bool { return i.answered() && i.Role != roleStarting }

// available reports whether the node can count toward a new quorum or take over leadership.
func (i nodeInfo) available() bool { return i.running() && !i.Draining && !i.Writes.DiskFailing }

// canLead reports whether leadership may be transferred to the node.
func (i nodeInfo) canLead() bool { return i.available() && !i.Writes.CommitsStalled }

// VersionRange is an inclusive range of log entry versions.
type VersionRange struct {
	Oldest int `json:"oldest"`
	Newest int `json:"newest"`
}

func (r VersionRange) empty() bool { return r.Oldest > r.Newest }

func (r VersionRange) contains(version int) bool { return r.Oldest <= version && version <= r.Newest }

func (r VersionRange) intersect(other VersionRange) VersionRange {
	return VersionRange{max(r.Oldest, other.Oldest), min(r.Newest, other.Newest)}
}
