package settings

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/internal/semfile"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
	"github.com/semserver/semserver/internal/admin"
	"github.com/semserver/semserver/semaphore"
)

// maxResizeAttempts is how often Resize tries to change a semaphore that others keep changing.
const maxResizeAttempts = 10

// Resize is one change for all semaphores that match a pattern.
type Resize struct {
	Pattern  string
	From     *int64 // if not nil, spares the semaphores that have another capacity
	Capacity int64  // or client.KeepCapacity
	Settings client.Settings

	defaultIdle time.Duration // the server's; set by PlanResize
}

// ResizePlan is what a Resize does to the semaphores that exist now.
type ResizePlan struct {
	Diffs     []Diff // sorted by name
	Unchanged int    // semaphores that have the new values already
	Spared    int    // semaphores that From excludes

	HoldLimits       []HoldLimit
	OverrulesClients bool // of any semaphore

	resize  Resize
	targets []*client.Info // the semaphore of each Diff, as it was read
	server  *Server
}

// PlanResize reads the semaphores that match r. It changes nothing.
func (s *Server) PlanResize(ctx context.Context, r Resize) (*ResizePlan, error) {
	byName := map[string]*client.Info{} // a scan can repeat a semaphore that is deleted and created again
	for info, err := range s.client.Semaphores(ctx, r.Pattern) {
		if err != nil {
			return nil, fmt.Errorf("list the semaphores: %w", err)
		}
		byName[info.Name] = withoutReply(info)
	}

	var err error
	r.defaultIdle, err = admin.DefaultIdle(ctx, s.client)
	if err != nil {
		return nil, fmt.Errorf("read the default idle time: %w", err)
	}

	plan := &ResizePlan{resize: r, server: s}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		info := byName[name]
		diff := r.diff(*info)
		switch {
		case diff.empty():
			plan.Unchanged++
		case r.spares(*info):
			plan.Spared++
		default:
			plan.Diffs = append(plan.Diffs, diff)
			plan.targets = append(plan.targets, info)
			plan.HoldLimits = appendHoldLimit(plan.HoldLimits, s.client, newSemaphore(*info), r.result(*info))
			plan.OverrulesClients = plan.OverrulesClients || OverrulesClients(*info, r.Capacity)
		}
	}
	return plan, nil
}

// withoutReply copies the fields that a resize needs. An Info also holds the server's whole reply, which takes kilobytes.
func withoutReply(info client.Info) *client.Info {
	return &client.Info{
		Name:           info.Name,
		Usage:          info.Usage,
		CapacitySource: info.CapacitySource,
		Quarantined:    info.Quarantined,
		Settings:       info.Settings,
		Revision:       info.Revision,
	}
}

// OverrulesClients reports whether a resize to capacity, which may be client.KeepCapacity, takes the choice of a semaphore's
// capacity away from its clients.
func OverrulesClients(info client.Info, capacity int64) bool {
	return capacity != client.KeepCapacity && info.CapacitySource == client.CapacityFromClients
}

func (r Resize) spares(info client.Info) bool { return r.From != nil && info.Capacity != *r.From }

// result returns a semaphore as r leaves it, unless it spares it.
func (r Resize) result(info client.Info) semfile.Entry {
	after := entryOf(info)
	after.Settings = after.Settings.With(settingsOf(r.Settings))
	if r.Capacity != client.KeepCapacity {
		after.Capacity = semaphore.SomeInt(r.Capacity)
	}
	return after
}

// diff returns how the result differs from the semaphore.
func (r Resize) diff(info client.Info) Diff {
	values := compareValues(entryOf(info).Values(), r.result(info).Values())

	// The same number is a change too if it came from the clients, because they can no longer change it.
	if r.Capacity == info.Capacity && OverrulesClients(info, r.Capacity) {
		source := ValueDiff{Key: "capacity_source", From: string(info.CapacitySource), To: string(client.CapacityFromOperator)}
		values = append(values, source)
	}
	return Diff{Name: info.Name, Values: values, Permanent: r.mayMakePermanent(info)}
}

// Validate returns the error with which the server would reject one of the changes, as far as it can tell in advance.
func (p *ResizePlan) Validate(ctx context.Context) error {
	var changes []admin.Change
	for _, info := range p.targets {
		// The server validates only the command, and not how it fits the settings that the semaphore keeps.
		if err := p.resize.result(*info).CheckLease(); err != nil {
			rejection := &client.Error{Code: "ERR", Message: err.Error()}
			return fmt.Errorf("%s: %w; set --lease and --max-lease so that they fit", termtext.Quote(info.Name), rejection)
		}
		changes = append(changes, admin.ResizeChange(info.Name, p.resize.Capacity, p.resize.settingsFor(*info)))
	}

	err := admin.Validate(ctx, p.server.client, changes...)
	if rejected, ok := errors.AsType[*admin.ChangeError](err); ok {
		return fmt.Errorf("%s: %w", termtext.Quote(p.targets[rejected.Index].Name), err)
	}
	return err
}

// Apply makes the changes, and reports them like [Plan.Apply]. It skips a semaphore that has been deleted, or that
// somebody has made an exception, since it was read.
func (p *ResizePlan) Apply(ctx context.Context, applied func(Diff) error) (unknown []string, err error) {
	name := func(info *client.Info) string { return info.Name }
	resize := func(ctx context.Context, info *client.Info) (Diff, error) {
		diff, err := p.resizeOne(ctx, *info)
		return p.server.confirmPermanent(ctx, diff), err
	}
	return ForEach(ctx, p.targets, name, resize, func(_ *client.Info, diff Diff) error {
		if diff.empty() {
			return nil
		}
		return applied(diff)
	})
}

// resizeOne changes a semaphore only in the state in which it was read, because both From and the idle time depend on that
// state. If another change has come first, it reads the semaphore again, and decides anew.
func (p *ResizePlan) resizeOne(ctx context.Context, info client.Info) (Diff, error) {
	r := p.resize
	c := p.server.client
	for attempt := 1; ; attempt++ {
		diff := r.diff(info)
		_, err := c.ResizeIfUnchanged(ctx, info, r.Capacity, r.settingsFor(info))
		if err == nil {
			return diff, nil
		}
		if !errors.Is(err, client.ErrConflict) || attempt == maxResizeAttempts {
			return Diff{}, err
		}

		info, err = c.Info(ctx, info.Name)
		switch {
		case err != nil:
			return Diff{}, err
		case r.diff(info).empty():
			return diff, nil // what came first was probably a copy of our own request, whose reply was lost
		case r.spares(info):
			return Diff{}, nil
		}
	}
}
