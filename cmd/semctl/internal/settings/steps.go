package settings

import (
	"context"
	"slices"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/internal/semfile"
	"github.com/semserver/semserver/internal/admin"
	"github.com/semserver/semserver/semaphore"
)

// steps returns the commands of the update. Each of them is idempotent.
//
// They do not run in a transaction, because only its first resize could name a revision. A late copy of the others would
// undo later changes. So the semaphore grants permits between the commands, and can stay as it is after any of them. Their
// order makes that safe: each limit goes straight from its old to its new value, and the capacity is the lower of the two
// while the groups change.
func (u Update) steps() []step {
	settings := allSettings(u.want.Settings)
	capacity := u.want.Capacity.Value

	interimCapacity := capacity
	switch {
	case len(u.Groups) == 0:
		// One command makes the whole change.
	case u.Created:
		interimCapacity = 0
	default:
		interimCapacity = min(capacity, u.before.Capacity.Value)
	}

	var steps []step

	// Only SEM.CREATE raises the token floor. IFABSENT also covers a client that has just created the semaphore.
	if u.Created || u.minToken() > 0 {
		options := client.CreateOptions{Settings: settings, MinToken: u.minToken(), IfAbsent: true}
		steps = append(steps, u.createStep(interimCapacity, options))
	}

	// A group gets its own limit, rate and budget before the defaults for groups change, and loses them afterwards. Otherwise
	// it would inherit a value that is meant for other groups. That could reject a waiter that fits both before and after
	// the update, or cut the level of a bucket.
	var beforeDefaults []groupCommand
	var afterDefaults []groupCommand
	for _, g := range u.Groups {
		replacesDefault := g.To.Limit.Set || g.To.Rate.Set || g.To.Budget.Set
		if replacesDefault {
			beforeDefaults = append(beforeDefaults, groupCommand{g.To, addedOverride(g.To)})
		}
		if !replacesDefault || g.removesValue() {
			afterDefaults = append(afterDefaults, groupCommand{g.To, exactOverride(g.To)})
		}
	}

	shrinks := !u.Created && interimCapacity < u.before.Capacity.Value
	if shrinks && len(beforeDefaults) > 0 {
		steps = append(steps, u.resizeStep(interimCapacity, client.Settings{}))
	}
	steps = append(steps, u.groupSteps(beforeDefaults)...)

	// This step is needed even if only groups change, because SEM.GROUP removes the IDLE of an implicit semaphore.
	steps = append(steps, u.resizeStep(interimCapacity, settings))

	steps = append(steps, u.groupSteps(afterDefaults)...)
	if interimCapacity < capacity {
		steps = append(steps, u.resizeStep(capacity, client.Settings{}))
	}
	return steps
}

// step is one pipeline of commands, whose order does not matter.
type step struct {
	commands []command // at least one

	// run sends the commands. An error belongs to the one at the index failed, and the server has confirmed those before it.
	run func(ctx context.Context, c *client.Client) (failed int, err error)

	// interruptible marks the later steps of a long list of groups. Other updates are short enough to be finished.
	interruptible bool
}

// command is a change for admin.Validate, with the place in the file that it comes from.
type command struct {
	name     string // of the semaphore
	position semfile.Position
	change   admin.Change
}

func (u Update) createStep(capacity int64, options client.CreateOptions) step {
	return step{
		commands: []command{{u.Name, u.want.Position, admin.CreateChange(u.Name, capacity, options)}},
		run: func(ctx context.Context, c *client.Client) (int, error) {
			return 0, c.Create(ctx, u.Name, capacity, options)
		},
	}
}

func (u Update) resizeStep(capacity int64, settings client.Settings) step {
	return step{
		commands: []command{{u.Name, u.want.Position, admin.ResizeChange(u.Name, capacity, settings)}},
		run: func(ctx context.Context, c *client.Client) (int, error) {
			_, err := c.Resize(ctx, u.Name, capacity, settings)
			return 0, err
		},
	}
}

// groupCommand is a change of one group.
type groupCommand struct {
	group    semfile.Group
	override client.GroupOverride
}

// groupSteps divides changes of different groups into pipelines that the server executes in one batch.
func (u Update) groupSteps(all []groupCommand) []step {
	var steps []step
	for batch := range slices.Chunk(all, semaphore.MaxBatch) {
		var commands []command
		var changes []client.GroupChange
		for _, g := range batch {
			change := admin.GroupChange(u.Name, g.group.Name, g.override)
			commands = append(commands, command{name: u.Name, position: g.group.Position, change: change})
			changes = append(changes, client.GroupChange{Group: g.group.Name, Override: g.override})
		}

		steps = append(steps, step{
			commands:      commands,
			interruptible: len(steps) > 0,
			run: func(ctx context.Context, c *client.Client) (int, error) {
				return c.SetGroups(ctx, u.Name, changes)
			},
		})
	}
	return steps
}
