package wire

import (
	"math"
	"slices"

	"github.com/semserver/semserver/semaphore"
)

// History is what a server remembers of a semaphore. openapi.yaml explains the fields of the types in this file.
type History struct {
	Recording  string   `json:"recording"`
	IntervalMS int64    `json:"interval_ms"`
	SinceMS    int64    `json:"since_ms"`
	NowMS      int64    `json:"now_ms"`
	Samples    []Sample `json:"samples"` // never nil, which JSON would show as null
	Events     []Event  `json:"events"`  // never nil either
	AllEvents  bool     `json:"all_events"`
	MissedMS   int64    `json:"missed_ms,omitempty"`

	OmittedEvents map[string]int64 `json:"omitted_events,omitempty"` // by type

	HeaviestGroups []GroupTally `json:"heaviest_groups,omitempty"`
	GroupsOverflow bool         `json:"groups_overflow,omitempty"`
}

// GroupTally is what a group has used.
type GroupTally struct {
	Group        string  `json:"group"`
	Grants       float64 `json:"grants"`
	Refused      float64 `json:"refused"`
	WaitTimeouts float64 `json:"wait_timeouts"`
	WaitMS       float64 `json:"wait_ms"`
	HeldMS       float64 `json:"held_ms"`
	Cost         float64 `json:"cost"`
}

// NewGroupTally converts a tally.
func NewGroupTally(t semaphore.GroupTally) GroupTally {
	return GroupTally{
		Group:        t.Group,
		Grants:       t.Grants,
		Refused:      t.Refusals,
		WaitTimeouts: t.Timeouts,
		WaitMS:       math.Round(t.Waited * 1000),
		HeldMS:       math.Round(t.Held * 1000),
		Cost:         t.Cost,
	}
}

// The values of History.Recording.
const (
	RecordingOn       = "on"
	RecordingOff      = "off"
	RecordingNoMatch  = "no_match"
	RecordingLimit    = "limit"
	RecordingNotFound = "not_found"
)

// Loss describes the latest time that Redis has lost data.
type Loss struct {
	TimeMS     int64 `json:"time_ms"`
	Semaphores int   `json:"semaphores,omitempty"`
	Holders    int   `json:"holders,omitempty"`
	Unrestored int   `json:"unrestored,omitempty"`
}

// NewLoss returns nil for nil.
func NewLoss(l *semaphore.Loss) *Loss {
	if l == nil {
		return nil
	}
	return &Loss{TimeMS: l.Time.UnixMilli(), Semaphores: l.Semaphores, Holders: l.Holders, Unrestored: l.Unrestored}
}

// Sample is the state of a semaphore at one time.
type Sample struct {
	TimeMS          int64    `json:"time_ms"`
	Capacity        int64    `json:"capacity"`
	InUse           int64    `json:"in_use"`
	Waiters         int64    `json:"waiters"`
	GrantsPerSecond *float32 `json:"grants_per_second"` // nil if the previous sample is missing
	CostPerSecond   *float32 `json:"cost_per_second"`   // likewise
	WaitMS          *float32 `json:"wait_ms"`           // likewise
}

// Event is something that has happened to a semaphore.
type Event struct {
	TimeMS  int64   `json:"time_ms"`
	Type    string  `json:"type"`
	Waiting bool    `json:"waiting,omitempty"`
	User    string  `json:"user,omitempty"`
	Group   *string `json:"group,omitempty"`
	EventHolder
	LeaseReason string          `json:"lease_reason,omitempty"`
	PausedMS    *int64          `json:"paused_ms,omitempty"`
	Changes     []SettingChange `json:"changes,omitempty"`
}

// The values of Event.Type.
const (
	EventExpired        = "expired"
	EventReleased       = "released"
	EventCreated        = "created"
	EventResized        = "resized"
	EventClientCapacity = "client_capacity"
	EventGroupChanged   = "group_changed"
	EventPaused         = "paused"
	EventDeleted        = "deleted"
	EventRestored       = "restored"
	EventRedisRestored  = "redis_restored"
)

// EventHolder is the part of an Event that SEM.HOLDERS or SEM.WAITERS would have shown.
type EventHolder struct {
	Holder  string `json:"holder,omitempty"`
	Label   string `json:"label,omitempty"`
	Token   int64  `json:"token,omitempty"`
	Permits int64  `json:"permits,omitempty"`
	HeldMS  int64  `json:"held_ms,omitempty"`
}

// SettingChange is a setting with its old and its new value, either of which can be None.
type SettingChange struct {
	Setting string `json:"setting"`
	From    int64  `json:"from"`
	To      int64  `json:"to"`
}

// setup names the values of a semaphore.Setup.
type setup struct {
	Capacity int64 `json:"capacity"`
	Limit    int64 `json:"limit"`
	Weight   int64 `json:"weight"`
	Settings
}

func newSetup(s semaphore.Setup) setup {
	return setup{
		Capacity: optional(s.Capacity),
		Limit:    optional(s.Limit),
		Weight:   optional(s.Weight),
		Settings: newSettings(s.Settings),
	}
}

func optional(n semaphore.OptionalInt) int64 {
	if !n.Set {
		return None
	}
	return n.Value
}

// NewSettingChanges returns the settings that differ.
func NewSettingChanges(before, after semaphore.Setup) []SettingChange {
	var changes []SettingChange
	old := Fields(newSetup(before))
	for i, field := range Fields(newSetup(after)) {
		if field.Value != old[i].Value {
			changes = append(changes, SettingChange{Setting: field.Name, From: old[i].Value.(int64), To: field.Value.(int64)})
		}
	}
	return slices.Clone(changes) // the history keeps it, so drop the spare capacity
}
