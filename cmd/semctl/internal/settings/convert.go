package settings

import (
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/internal/semfile"
	"github.com/semserver/semserver/semaphore"
)

// entryOf returns the entry for a semaphore, without its groups.
func entryOf(info client.Info) semfile.Entry {
	return semfile.Entry{
		Name:     info.Name,
		Literal:  semfile.LooksLikePattern(info.Name),
		Capacity: semaphore.SomeInt(info.Capacity),
		MinToken: info.MinToken,
		Settings: settingsOf(info.Settings),
	}
}

// Values returns the capacity and the settings of a semaphore, as a file has them.
func Values(info client.Info) []semfile.Value {
	entry := entryOf(info)
	entry.MinToken = 0 // it is state, and not a setting
	return entry.Values()
}

func settingsOf(s client.Settings) semaphore.Settings {
	return semaphore.Settings{
		Lease:       optionalDuration(s.Lease),
		MaxLease:    optionalDuration(s.MaxLease),
		MaxHold:     optionalDuration(s.MaxHold),
		Quarantine:  optionalDuration(s.Quarantine),
		Idle:        optionalDuration(s.Idle),
		GroupLimit:  optionalInt(s.GroupLimit),
		MaxWaiters:  optionalInt(s.MaxWaiters),
		Rate:        OptionalRate(s.Rate),
		Budget:      OptionalRate(s.Budget),
		GroupRate:   OptionalRate(s.GroupRate),
		GroupBudget: OptionalRate(s.GroupBudget),
	}
}

// GroupValues is like Values for a group. It includes the values that apply without an override.
func GroupValues(info client.GroupInfo) []semfile.Value {
	g := groupOf(info)
	g.Weight = semaphore.SomeInt(info.Weight)
	g.Rate = OptionalRate(info.Rate)
	g.Budget = OptionalRate(info.Budget)
	if info.Limit != client.NoLimit {
		g.Limit = semaphore.SomeInt(info.Limit)
	}
	return g.Values()
}

// allSettings states every setting, so that a request switches off those that are unset in s.
func allSettings(s semaphore.Settings) client.Settings {
	return client.Settings{
		Lease:       &s.Lease.Value,
		MaxLease:    &s.MaxLease.Value,
		MaxHold:     &s.MaxHold.Value,
		Quarantine:  &s.Quarantine.Value,
		Idle:        &s.Idle.Value,
		GroupLimit:  &s.GroupLimit.Value,
		MaxWaiters:  &s.MaxWaiters.Value,
		Rate:        clientRate(s.Rate),
		Budget:      clientRate(s.Budget),
		GroupRate:   clientRate(s.GroupRate),
		GroupBudget: clientRate(s.GroupBudget),
	}
}

// groupOf returns the override of a group. It has no values if the group only holds permits, waits, is paused or
// has used its default rate or budget.
func groupOf(info client.GroupInfo) semfile.Group {
	g := semfile.Group{
		Name:    info.Group,
		Literal: semfile.LooksLikePattern(info.Group),
		Weight:  semaphore.SomeInt(info.Weight),
		Rate:    OptionalRate(info.OwnRate),
		Budget:  OptionalRate(info.OwnBudget),
	}
	if info.OwnLimit != client.NoLimit {
		g.Limit = semaphore.SomeInt(info.OwnLimit)
	}
	return withoutDefaults(g)
}

// withoutDefaults unsets the values that have no effect.
func withoutDefaults(g semfile.Group) semfile.Group {
	if g.Weight.Value == 1 {
		g.Weight = semaphore.OptionalInt{}
	}
	if g.Rate.Amount == 0 {
		g.Rate = semaphore.OptionalRate{}
	}
	if g.Budget.Amount == 0 {
		g.Budget = semaphore.OptionalRate{}
	}
	return g
}

// exactOverride returns the request that replaces the override of a group by g.
func exactOverride(g semfile.Group) client.GroupOverride {
	override := addedOverride(g)
	override.Reset = true
	return override
}

// addedOverride returns the request that gives a group the values of g, and leaves it the others that it has.
func addedOverride(g semfile.Group) client.GroupOverride {
	var override client.GroupOverride
	if g.Rate.Set {
		override.Rate = clientRate(g.Rate)
	}
	if g.Budget.Set {
		override.Budget = clientRate(g.Budget)
	}
	if g.Limit.Set {
		override.Limit = &g.Limit.Value
	}
	if g.Weight.Set {
		override.Weight = &g.Weight.Value
	}
	return override
}

func optionalDuration(d *time.Duration) semaphore.OptionalDuration {
	if d == nil {
		return semaphore.OptionalDuration{}
	}
	return semaphore.Some(*d)
}

func optionalInt(n *int64) semaphore.OptionalInt {
	if n == nil {
		return semaphore.OptionalInt{}
	}
	return semaphore.SomeInt(*n)
}

// OptionalRate converts a rate of package client, which is nil if it is unset.
func OptionalRate(r *client.Rate) semaphore.OptionalRate {
	if r == nil {
		return semaphore.OptionalRate{}
	}
	return semaphore.OptionalRate{Set: true, Amount: r.Amount, Period: r.Period, Burst: r.Burst}
}

func clientRate(r semaphore.OptionalRate) *client.Rate {
	return &client.Rate{Amount: r.Amount, Period: r.Period, Burst: r.Burst}
}
