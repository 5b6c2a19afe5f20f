package settings

import (
	"slices"

	"github.com/semserver/semserver/cmd/internal/semfile"
	"github.com/semserver/semserver/semaphore"
)

// Diff says how one semaphore changes.
type Diff struct {
	Name    string
	Created bool
	Values  []ValueDiff
	Groups  []GroupDiff // each has values

	// Permanent means that a Resize removes the default idle time. In a plan, it means that it may do so.
	Permanent bool
}

// GroupDiff says how the override of one group changes.
type GroupDiff struct {
	Values []ValueDiff
	To     semfile.Group
}

func (d GroupDiff) removesValue() bool {
	return slices.ContainsFunc(d.Values, func(v ValueDiff) bool { return v.To == "" })
}

// ValueDiff says how one key changes. The values are as in a file, or "" if the key is absent.
type ValueDiff struct {
	Key  string
	From string
	To   string
}

func (d Diff) empty() bool { return len(d.Values) == 0 && len(d.Groups) == 0 }

// compare returns what it takes to make a semaphore match an entry. stored is nil if it does not exist. The token floor
// only rises, and groups that the entry does not list stay as they are.
func compare(stored *Semaphore, want semfile.Entry) Diff {
	var have semfile.Entry
	if stored != nil {
		have = stored.Entry
	}
	want.Settings = semaphore.Settings{}.With(want.Settings) // unsets what is off
	want.MinToken = max(want.MinToken, have.MinToken)

	// The file makes the capacity an operator's, which is a change even if the clients have the same number.
	haveValues := have.Values()
	for i, v := range haveValues {
		if v.Key == "capacity" && stored != nil && stored.FromClients {
			haveValues[i].Text += " (from clients)"
		}
	}
	diff := Diff{Name: want.Name, Created: stored == nil, Values: compareValues(haveValues, want.Values())}

	overrides := map[string]semfile.Group{}
	for _, g := range have.Groups {
		overrides[g.Name] = g
	}
	for _, g := range want.Groups {
		g = withoutDefaults(g)
		values := compareValues(overrides[g.Name].Values(), g.Values())
		if len(values) > 0 {
			diff.Groups = append(diff.Groups, GroupDiff{Values: values, To: g})
		}
	}
	return diff
}

// compareValues returns the keys that are new or changed, and then those that are gone.
func compareValues(from, to []semfile.Value) []ValueDiff {
	var diffs []ValueDiff
	for _, v := range to {
		if before := lookUp(from, v.Key); before != v.Text {
			diffs = append(diffs, ValueDiff{Key: v.Key, From: before, To: v.Text})
		}
	}
	for _, v := range from {
		if lookUp(to, v.Key) == "" {
			diffs = append(diffs, ValueDiff{Key: v.Key, From: v.Text})
		}
	}
	return diffs
}

func lookUp(values []semfile.Value, key string) string {
	i := slices.IndexFunc(values, func(v semfile.Value) bool { return v.Key == key })
	if i < 0 {
		return ""
	}
	return values[i].Text
}

// unlisted returns the names of the groups that are in groups, but not in listed.
func unlisted(groups, listed []semfile.Group) []string {
	isListed := map[string]bool{}
	for _, g := range listed {
		isListed[g.Name] = true
	}

	var names []string
	for _, g := range groups {
		if !isListed[g.Name] {
			names = append(names, g.Name)
		}
	}
	return names
}
