package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/settings"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
	"github.com/semserver/semserver/internal/wire"
)

// object is a JSON object whose members keep their order. Its string values may hold arbitrary bytes, which
// encoding/json would corrupt in the fields of a struct. See [termtext.Bytes].
//
// If the HTTP API reports the same data, build the object from its struct in package wire, so that semctl and
// the API use the same names.
type object []member

type member struct {
	Name  string
	Value any
}

// objectOf returns the fields of a struct of package wire.
func objectOf(reply any) object {
	var o object
	for _, field := range wire.Fields(reply) {
		o = append(o, member(field))
	}
	return o
}

// with returns o, followed by the fields of a struct of package wire.
func (o object) with(reply any) object { return slices.Concat(o, objectOf(reply)) }

// MarshalJSON implements [json.Marshaler].
func (o object) MarshalJSON() ([]byte, error) {
	members := make([]string, len(o))
	for i, m := range o {
		if text, ok := m.Value.(string); ok {
			m.Value = termtext.Bytes(text)
		}
		value, err := json.Marshal(m.Value)
		if err != nil {
			return nil, err
		}
		members[i] = fmt.Sprintf("%q:%s", m.Name, value)
	}
	return []byte("{" + strings.Join(members, ",") + "}"), nil
}

// millis converts a duration for a field that ends in _ms.
func millis(d time.Duration) int64 {
	if d == client.Forever {
		return wire.None
	}
	return d.Milliseconds()
}

// infoObject returns the reply to SEM.INFO as the server sent it. It has the fields of [wire.Semaphore], and any
// that a newer server has added.
func infoObject(info client.Info) object {
	var o object
	for name, value := range info.Fields() {
		o = append(o, member{name, value})
	}
	return o
}

func holderObject(h client.HolderInfo) object {
	return objectOf(wire.Holder{
		Holder:      h.Holder,
		Token:       h.Token,
		Slot:        h.Slot,
		Permits:     h.Permits,
		RemainingMS: millis(h.Remaining),
		HeldMS:      millis(h.Held),
		Label:       h.Label,
		Group:       h.Group,
		Cost:        h.Cost,
	})
}

func waiterObject(w client.WaiterInfo) object {
	return objectOf(wire.Waiter{
		Holder:      w.Holder,
		Permits:     w.Permits,
		WaitedMS:    millis(w.Waited),
		RemainingMS: millis(w.Remaining),
		Label:       w.Label,
		Group:       w.Group,
		PriorityMS:  millis(w.Priority),
		Cost:        w.Cost,
	})
}

func groupObject(g client.GroupInfo) object {
	own := wire.NewBuckets(settings.OptionalRate(g.OwnRate), settings.OptionalRate(g.OwnBudget))
	return objectOf(wire.Group{
		Group:           g.Group,
		InUse:           g.InUse,
		Waiters:         g.Waiters,
		Limit:           g.Limit,
		Weight:          g.Weight,
		WaitReason:      string(g.WaitReason),
		PausedMS:        millis(g.Paused),
		NextStartMS:     millis(g.NextStart),
		Buckets:         wire.NewBuckets(settings.OptionalRate(g.Rate), settings.OptionalRate(g.Budget)),
		BudgetAvailable: g.BudgetAvailable,
		OwnLimit:        g.OwnLimit,
		OwnRate:         own.Rate,
		OwnBudget:       own.Budget,
	})
}

func wireGrant(p *client.Permit) wire.Grant {
	slots := []wire.SlotRange{}
	for _, r := range p.Slots() {
		slots = append(slots, wire.SlotRange(r))
	}
	return wire.Grant{
		Holder:   p.Holder(),
		Token:    p.Token(),
		Slot:     p.Slot(),
		LeaseMS:  millis(p.Lease()),
		Replayed: p.Replayed(),
		Slots:    slots,

		LeaseReason: wireReason(p.LeaseReason()),
	}
}

// wireReason is like [wire.LeaseReason], for the client's type.
func wireReason(reason client.LeaseReason) string {
	if reason == client.LeaseNone {
		return ""
	}
	return string(reason)
}
