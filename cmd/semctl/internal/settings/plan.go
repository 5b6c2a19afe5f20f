package settings

import (
	"context"
	"errors"
	"slices"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/internal/semfile"
	"github.com/semserver/semserver/internal/admin"
)

// Plan is what it takes to make a server match a file.
type Plan struct {
	Updates    []Update // in the order of the file
	Unchanged  int      // entries that match already
	Kept       []Kept
	MinToken   int64 // the highest token floor that is raised, or 0
	HoldLimits []HoldLimit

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

// Plan compares the server with the entries of a file, and has it validate every change. It changes nothing. With
// prune, the plan removes the overrides that an entry does not list.
func (s *Server) Plan(ctx context.Context, entries []semfile.Entry, prune bool) (*Plan, error) {
	stored, err := s.read(ctx, entries)
	if err != nil {
		return nil, err
	}

	plan := &Plan{server: s}
	for i, want := range entries {
		if err := rejectPatterns(stored[i], want); err != nil {
			return nil, err
		}
		if prune && stored[i] != nil {
			want.Groups = slices.Clip(want.Groups) // the entries of a file can share a list
			for _, name := range unlisted(stored[i].Groups, want.Groups) {
				want.Groups = append(want.Groups, semfile.Group{Name: name, Position: want.Position})
			}
		}
		plan.add(stored[i], want)
	}

	if err := plan.validate(ctx); err != nil {
		return nil, err
	}
	return plan, nil
}

// ErrPattern means that a file would create a semaphore or a group override whose name looks like a pattern.
var ErrPattern = errors.New("a name is not a pattern")

// rejectPatterns returns ErrPattern for a new name with a *. The server would take it literally, so the entry would limit
// nothing. A name that exists passes. before is nil for a new semaphore.
func rejectPatterns(before *Semaphore, want semfile.Entry) error {
	const literal = `if the * is part of the name, add "literal: true"`
	if before == nil && semfile.LooksLikePattern(want.Name) && !want.Literal {
		return want.Errorf("name", `semaphore %q: %w; to limit all that match, put a template with "match" into the server's --config file; %s`,
			want.Name, ErrPattern, literal)
	}

	exists := map[string]bool{}
	if before != nil {
		for _, g := range before.Groups {
			exists[g.Name] = true
		}
	}
	for _, g := range want.Groups {
		if !semfile.LooksLikePattern(g.Name) || g.Literal || exists[g.Name] {
			continue
		}
		// A group without values is what remains in a file after its override was removed.
		if len(withoutDefaults(g).Values()) > 0 {
			return g.Errorf("name", "group %q: %w; to limit all groups, use group-limit, group-rate or group-budget; %s", g.Name, ErrPattern, literal)
		}
	}
	return nil
}

func (p *Plan) validate(ctx context.Context) error {
	var commands []command
	for _, update := range p.Updates {
		for _, s := range update.steps() {
			commands = append(commands, s.commands...)
		}
	}
	changes := make([]admin.Change, len(commands))
	for i, c := range commands {
		changes[i] = c.change
	}

	err := admin.Validate(ctx, p.server.client, changes...)
	if rejected, ok := errors.AsType[*admin.ChangeError](err); ok {
		c := commands[rejected.Index]
		return blame(c.position, c.name, err)
	}
	return err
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
	p.HoldLimits = appendHoldLimit(p.HoldLimits, p.server.client, before, want)
}

// minToken returns the floor that the update raises the tokens to, or 0 if they are high enough.
func (u Update) minToken() int64 {
	if u.before != nil && u.before.MinToken >= u.want.MinToken {
		return 0
	}
	return u.want.MinToken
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

// Apply makes the changes, and passes each to applied once the server has confirmed it, in the order of the file. After an
// error, applied has seen all that was changed, apart from the semaphores in unknown, which may have been changed too.
//
// When ctx ends, Apply still finishes the semaphores that it has begun, so that none is left half changed. The exception is
// one with hundreds of groups, which would keep the user waiting.
func (p *Plan) Apply(ctx context.Context, applied func(Diff) error) (unknown []string, err error) {
	interrupted := func() error { return context.Cause(ctx) }
	apply := func(ctx context.Context, u Update) outcome[Diff] { return p.server.apply(ctx, u, interrupted) }
	return applyInBatches(ctx, p.Updates, apply, func(_ Update, diff Diff) error { return applied(diff) })
}

// apply runs the steps of an update until one fails, or until interrupted returns an error before an interruptible one.
func (s *Server) apply(ctx context.Context, u Update, interrupted func() error) outcome[Diff] {
	for i, step := range u.steps() {
		if err := interrupted(); err != nil && step.interruptible {
			return s.stoppedHalfway(ctx, u, err)
		}

		failed, err := step.run(ctx, s.client)
		if err == nil {
			continue
		}
		err = blame(step.commands[failed].position, u.Name, err)

		switch {
		case i == 0 && failed == 0 && isUnanswered(err):
			return outcome[Diff]{err: err}
		case errors.Is(err, client.ErrUncertain):
			return outcome[Diff]{unknown: u.Name, err: err}
		default:
			return s.stoppedHalfway(ctx, u, err)
		}
	}
	return outcome[Diff]{change: &u.Diff}
}

// stoppedHalfway returns the outcome of an update that err has ended.
func (s *Server) stoppedHalfway(ctx context.Context, u Update, err error) outcome[Diff] {
	diff, readErr := s.changesSince(ctx, u)
	switch {
	case readErr != nil:
		return outcome[Diff]{unknown: u.Name, err: err}
	case diff.empty():
		return outcome[Diff]{err: err}
	default:
		return outcome[Diff]{change: &diff, err: err}
	}
}

// changesSince returns how the semaphore of an update has changed since that was planned.
func (s *Server) changesSince(ctx context.Context, u Update) (Diff, error) {
	current, err := s.read(ctx, []semfile.Entry{u.want})
	if err != nil || current[0] == nil {
		return Diff{}, err
	}
	now := current[0].Entry
	now.MinToken = min(now.MinToken, u.want.MinToken) // grants and the clock raise it too

	// An override that is gone must be listed, or compare would take it to be kept.
	for _, name := range unlisted(u.want.Groups, now.Groups) {
		now.Groups = append(now.Groups, semfile.Group{Name: name})
	}
	return compare(u.before, now), nil
}
