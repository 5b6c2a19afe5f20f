package script

import (
	"encoding/binary"
	"time"
)

// StateField is the field of the Hash [Layout.Meta] that holds a semaphore's state.
const StateField = "state"

// Probe holds the results of three plain reads of a semaphore. They cost Redis a fraction of a function call.
type Probe struct {
	State string // the value of StateField
	Free  int64  // the length of the List of permits
	Live  int64  // the number of holders whose score has not passed
}

// NeedsMaintenance reports whether something is due at the given time on Redis's clock, or the permits do not add
// up to the capacity. Expired holders count as neither free nor live, so they show as a shortfall.
func (p Probe) NeedsMaintenance(now time.Time) bool {
	var s struct { // the first fields in state.lua
		Format                             [4]byte
		Capacity, Idle, LastUsed, QueueDue float64
	}
	if _, err := binary.Decode([]byte(p.State), binary.LittleEndian, &s); err != nil || s.Capacity < 0 {
		return true
	}
	const hour = 3600_000
	ms := float64(now.UnixMilli())
	return p.Free != max(0, int64(s.Capacity)-p.Live) ||
		s.QueueDue > 0 && ms > s.QueueDue ||
		s.Idle > 0 && p.Live == 0 && ms > s.LastUsed+s.Idle ||
		s.Idle > 0 && p.Live > 0 && ms > s.LastUsed+max(s.Idle/2, hour) // to record that raw clients use it
}
