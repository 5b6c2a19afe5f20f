package mirror

import (
	"cmp"
	"slices"

	"github.com/semserver/semserver/redisbackend/internal/script"
)

// An Outbox sums up the journals of a server's calls, with one journal for each semaphore. Sending them all would cost
// the servers half as much time again. The zero value is empty. It is not safe for concurrent use.
type Outbox struct {
	sums map[string]*script.Journal
}

// Add adds the journal of the next call on a semaphore. It reports whether the outbox was empty, and no longer is.
func (o *Outbox) Add(name string, j *script.Journal) bool {
	if j.Before == j.After && len(j.Sightings) == 0 {
		return false
	}
	wasEmpty := o.sums == nil
	if wasEmpty {
		o.sums = map[string]*script.Journal{}
	}

	sum := o.sums[name]
	if sum == nil {
		sum = &script.Journal{Before: j.Before, After: j.Before}
		o.sums[name] = sum
	}
	extend(sum, j)
	return wasEmpty
}

func extend(sum, j *script.Journal) {
	continues := !j.Unaccounted && j.Before == sum.After
	switch {
	case j.Horizon.Stamp > 0:
		sum.Horizon = j.Horizon
		sum.Sightings = sum.Sightings[:0]
	case continues && sum.Horizon.Stamp > 0 && sum.Horizon.Stamp == sum.Stamp:
		sum.Horizon = script.Horizon{Stamp: j.Stamp, Token: j.After.LastToken()}
	}

	sum.Unaccounted = sum.Unaccounted || !continues
	sum.Stamp = j.Stamp
	sum.After = j.After
	sum.Sightings = append(sum.Sightings, j.Sightings...)
}

// Journals yields the sums by the names of their semaphores, with only the latest sighting of each slot.
func (o *Outbox) Journals(yield func(string, script.Journal) bool) {
	for name, sum := range o.sums {
		sum.Sightings = latestBySlot(sum.Sightings)
		if !yield(name, *sum) {
			return
		}
	}
}

func latestBySlot(sightings []script.Sighting) []script.Sighting {
	slices.SortStableFunc(sightings, func(a, b script.Sighting) int { return cmp.Compare(a.Slot, b.Slot) })
	latest := sightings[:0]
	for _, s := range sightings {
		last := len(latest) - 1
		switch {
		case last < 0 || latest[last].Slot != s.Slot:
			latest = append(latest, s)
		case s.Supersedes(latest[last]):
			latest[last] = s
		}
	}
	return latest
}
