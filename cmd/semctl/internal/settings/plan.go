package settings

import (
	"context"
	"errors"
	"slices"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/semfile"
	"github.com/semserver/semserver/semaphore"
)

// Plan is what it takes to make a server match a file.
type Plan struct {
	Updates   []Update // in the order of the file
	Unchanged int      // entries that match already
	Kept      []Kept
	MinToken  int64 // the highest token floor that is raised, or 0

	server *Server
}

// Update makes one semaphore match its entry.
type Update struct {
	Diff
	before *Semaphore // nil if it does not exist
	want   semfile.Entry
}

// Kept names the groups of a semaphore whose overrides stay, because the file does not list them.
type Kept struct {
	Name   string
	Groups []string
}

// Plan compares the server with the entries of a file, and has it validate every change. It changes nothing.
func (s *Server) Plan(ctx context.Context, entries []semfile.Entry) (*Plan, error) {
	stored, err := s.read(ctx, entries)
	if err != nil {
		return nil, err
	}

	plan := &Plan{server: s}
	for i, want := range entries {
		plan.add(stored[i], want)
	}

	for batch := range plan.batches {
		for _, steps := range batch.transactions() {
			if err := steps.run(ctx, s.client.Validate); err != nil {
				return nil, err
			}
		}
	}
	return plan, nil
}

func (p *Plan) add(before *Semaphore, want semfile.Entry) {
	if before != nil {
		if groups := unlisted(before.Groups, want.Groups); len(groups) > 0 {
			p.Kept = append(p.Kept, Kept{Name: want.Name, Groups: groups})
		}
	}

	update := Update{Diff: compare(before, want), before: before, want: want}
	if update.empty() {
		p.Unchanged++
		return
	}
	p.Updates = append(p.Updates, update)
	p.MinToken = max(p.MinToken, update.minToken())
}

// minToken returns the floor that the update raises the tokens to, or 0 if they are high enough.
func (u Update) minToken() int64 {
	if u.before != nil && u.before.MinToken >= u.want.MinToken {
		return 0
	}
	return u.want.MinToken
}

// otherSteps is the most steps that an update has besides those for its groups.
const otherSteps = 3

// maxSteps is an upper bound for the length of steps.
func (u Update) maxSteps() int { return otherSteps + len(u.Groups) }

// steps returns the commands of the update. Each of them is idempotent.
func (u Update) steps() transaction {
	var steps transaction
	add := func(position semfile.Position, change client.Change) {
		steps = append(steps, step{change: change, name: u.Name, position: position})
	}
	capacity := u.want.Capacity.Value
	settings := allSettings(u.want.Settings)

	// Each command serves the waiters, even inside a transaction. Between the commands, the semaphore could therefore
	// grant what neither the old nor the new settings allow. The capacity 0 prevents that, and keeps the queue.
	// A semaphore that is in use gets it only within one transaction, so that no client sees it, and no failure leaves
	// it behind.
	isAtomic := u.maxSteps() <= client.MaxChanges
	holdsBack := len(u.Groups) > 0 && len(u.Values) > 0 && (u.Created || isAtomic)
	firstCapacity := capacity
	if holdsBack {
		firstCapacity = 0
	}

	// Only SEM.CREATE raises the token floor. IFABSENT also covers a client that has just created the semaphore.
	if u.Created || u.minToken() > 0 {
		options := client.CreateOptions{Settings: settings, MinToken: u.minToken(), IfAbsent: true}
		add(u.want.Position, client.CreateChange(u.Name, firstCapacity, options))
	}
	if holdsBack && !u.Created {
		// With the old overrides, the new GROUPLIMIT could reject a waiter that fits both before and after the update.
		// So it is at its maximum until the last step. If it were off, that step could need memory and fail.
		interim := settings
		if *settings.GroupLimit > 0 {
			interim.GroupLimit = new(int64(semaphore.MaxCapacity))
		}
		add(u.want.Position, client.ResizeChange(u.Name, 0, interim))
	}
	for _, g := range u.Groups {
		add(g.To.Position, client.GroupChange(u.Name, g.To.Name, exactOverride(g.To)))
	}

	// This step is needed even if only groups change, because SEM.GROUP removes the IDLE of an implicit semaphore.
	add(u.want.Position, client.ResizeChange(u.Name, capacity, settings))
	return steps
}

// batch is a series of updates that fit into one transaction, or a single update that needs several.
type batch []Update

// batches is an iter.Seq that divides the updates into batches.
func (p *Plan) batches(yield func(batch) bool) {
	for rest := p.Updates; len(rest) > 0; {
		n := 1
		size := rest[0].maxSteps()
		for n < len(rest) && size+rest[n].maxSteps() <= client.MaxChanges {
			size += rest[n].maxSteps()
			n++
		}

		if !yield(rest[:n]) {
			return
		}
		rest = rest[n:]
	}
}

func (b batch) transactions() []transaction {
	var steps transaction
	for _, update := range b {
		steps = append(steps, update.steps()...)
	}
	return slices.Collect(slices.Chunk(steps, client.MaxChanges))
}

// step is a command with the place in the file that it comes from.
type step struct {
	change   client.Change
	name     string // of the semaphore
	position semfile.Position
}

type transaction []step

// run passes the changes to Client.Validate or Client.Commit.
func (t transaction) run(ctx context.Context, send func(context.Context, ...client.Change) error) error {
	changes := make([]client.Change, len(t))
	for i, s := range t {
		changes[i] = s.change
	}

	err := send(ctx, changes...)
	if rejected, ok := errors.AsType[*client.ChangeError](err); ok {
		return blame(t[rejected.Index].position, t[rejected.Index].name, err)
	}
	return err
}

// blame adds a place in the file to the error of a request for a semaphore, unless no server has answered.
func blame(position semfile.Position, name string, err error) error {
	_, isReply := errors.AsType[*client.Error](err)
	if !isReply || isUnanswered(err) {
		return err
	}
	return position.Errorf("", "semaphore %q: %w", name, err)
}

// isUnanswered reports whether a request has certainly had no effect, because no server has accepted it.
func isUnanswered(err error) bool {
	return errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrRejected)
}

// Apply makes the changes, and passes each to applied once the server has confirmed it. It stops after the first batch
// with an error. applied has then seen all that was changed, apart from the semaphores in unknown, which may have been
// changed too.
//
// When ctx ends, Apply still finishes the current batch, so that its outcome is known.
func (p *Plan) Apply(ctx context.Context, applied func(Diff) error) (unknown []string, err error) {
	for batch := range p.batches {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}

		diffs, unknown, commitErr := p.server.commit(context.WithoutCancel(ctx), batch)
		for _, diff := range diffs {
			if err := applied(diff); err != nil {
				return unknown, errors.Join(commitErr, err)
			}
		}
		if commitErr != nil {
			return unknown, commitErr
		}
	}
	return nil, nil
}

// commit applies a batch. It returns what has changed, even with an error.
func (s *Server) commit(ctx context.Context, b batch) (diffs []Diff, unknown []string, err error) {
	for i, steps := range b.transactions() {
		err := steps.run(ctx, s.client.Commit)
		switch {
		case err == nil:
			continue
		case i == 0 && isUnanswered(err):
			return nil, nil, err
		case errors.Is(err, client.ErrUncertain):
			return nil, b.names(), err
		}

		// A transaction has no rollback, so ask the server which of its changes were made.
		diffs, readErr := s.changesSince(ctx, b)
		if readErr != nil {
			return nil, b.names(), err
		}
		return diffs, nil, err
	}

	for _, update := range b {
		diffs = append(diffs, update.Diff)
	}
	return diffs, nil, nil
}

// changesSince returns how the semaphores of a batch have changed since it was planned.
func (s *Server) changesSince(ctx context.Context, b batch) ([]Diff, error) {
	entries := make([]semfile.Entry, len(b))
	for i, update := range b {
		entries[i] = update.want
	}
	current, err := s.read(ctx, entries)
	if err != nil {
		return nil, err
	}

	var diffs []Diff
	for i, update := range b {
		if current[i] == nil {
			continue
		}
		now := current[i].Entry
		now.MinToken = min(now.MinToken, update.want.MinToken) // grants and the clock raise it too

		// An override that is gone must be listed, or compare would take it to be kept.
		for _, name := range unlisted(update.want.Groups, now.Groups) {
			now.Groups = append(now.Groups, semfile.Group{Name: name})
		}
		if diff := compare(update.before, now); !diff.empty() {
			diffs = append(diffs, diff)
		}
	}
	return diffs, nil
}

func (b batch) names() []string {
	names := make([]string, len(b))
	for i, update := range b {
		names[i] = update.Name
	}
	return names
}
