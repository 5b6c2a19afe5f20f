package main

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/settings"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
	"github.com/semserver/semserver/internal/wakeup"
)

// generatedID matches HOST-PID-RANDOM, with the random endings of our clients: Go and semctl, Python and Java, and TypeScript.
// Any other ID could be misread: in "batch-1-MACHINE_ID", the 1 is no PID.
var generatedID = regexp.MustCompile(`^(.+)-\d+-([A-Z2-7]{26}|[0-9a-f]{16}|[0-9a-f]{24})$`)

// hostOf returns the host in a holder ID that one of our clients has generated, and otherwise "".
func hostOf(holder string) string {
	match := generatedID.FindStringSubmatch(holder)
	if match == nil || strings.Trim(match[2], "0123456789") == "" { // that is more likely a time or a number
		return ""
	}
	return match[1]
}

// mayBeOf reports whether a holder ID starts with the whole name of a host. batch-10 does not start with batch-1.
func mayBeOf(holder, host string) bool {
	if other := hostOf(holder); other != "" {
		return other == host || strings.HasPrefix(other, host+".")
	}
	rest, found := strings.CutPrefix(holder, host)
	next, _ := utf8.DecodeRuneInString(rest)
	return found && !unicode.IsLetter(next) && !unicode.IsDigit(next)
}

// grant is a holder of a semaphore.
type grant struct {
	semaphore string
	client.HolderInfo
}

// leaseEnd returns the age at which the grant expires. Unlike the time that remains, only a renewal changes it.
func (g grant) leaseEnd() time.Duration { return g.Held + min(g.Remaining, client.Forever-g.Held) }

// findGrants returns the grants of all semaphores, or with a host only those that may be of that.
func findGrants(ctx context.Context, c *client.Client, out *printer, host string) ([]grant, error) {
	progress := out.progress("semaphores searched")
	defer progress.end()

	var held []client.Info
	for info, err := range c.Semaphores(ctx, "*") {
		if err != nil {
			return nil, err
		}
		if info.InUse > 0 {
			held = append(held, info)
		} else {
			progress.add()
		}
	}
	slices.SortFunc(held, func(a, b client.Info) int { return strings.Compare(a.Name, b.Name) })

	return grantsOf(ctx, c, held, host, progress.add)
}

// grantsOf is findGrants for some semaphores. It calls done after each.
func grantsOf(ctx context.Context, c *client.Client, semaphores []client.Info, host string, done func()) ([]grant, error) {
	read := func(ctx context.Context, info client.Info) ([]client.HolderInfo, error) {
		holders, err := c.AllHolders(ctx, info)
		return slices.DeleteFunc(holders, func(h client.HolderInfo) bool { return host != "" && !mayBeOf(h.Holder, host) }), err
	}

	var grants []grant
	name := func(info client.Info) string { return info.Name }
	_, err := settings.ForEach(ctx, semaphores, name, read, func(info client.Info, holders []client.HolderInfo) error {
		done()
		for _, holder := range holders {
			grants = append(grants, grant{info.Name, holder})
		}
		return nil
	})
	return grants, err
}

// hostRelease holds the options of "release --host".
type hostRelease struct {
	host       string
	persistent bool
	dryRun     bool
	confirm    confirmation
}

func (opts *hostRelease) run(ctx context.Context, c *client.Client, out *printer, _ []string) error {
	listed, err := findGrants(ctx, c, out, opts.host)
	if err != nil {
		return err
	}
	grants := opts.choose(out, listed)
	if len(grants) == 0 {
		return exitErrorf(exitRejected, "host %s has no grant to release", termtext.Quote(opts.host))
	}

	// With --json, each grant is printed once: as it would be released, or as it has been.
	if opts.dryRun || !out.json {
		if err := grantListing(false).print(out, listOf(grants)); err != nil {
			return err
		}
	}
	if opts.dryRun {
		out.log(object{{"event", "summary"}, {"dry_run", true}, {"released", len(grants)}}, fmt.Sprintf("dry run: %d to release", len(grants)))
		return nil
	}

	renewalsDue := time.Now().Add(renewalDelay(grants))
	out.note("semctl cannot know that " + termtext.Quote(opts.host) + " is dead. Switch it off first, or its jobs work on without permits.")
	if err := opts.confirm.ask(ctx, fmt.Sprintf("release these grants of host %s (%d)", termtext.Quote(opts.host), len(grants))); err != nil {
		return err
	}
	if delay := time.Until(renewalsDue); delay > 0 {
		out.note("waiting " + termtext.FormatDuration(delay.Round(time.Second)) + " to see whether it renews a lease")
		if !wakeup.Sleep(ctx, delay, nil) {
			return context.Cause(ctx)
		}
	}
	if err := opts.checkStillSilent(ctx, c, listed); err != nil {
		return fmt.Errorf("%w; nothing was released", err)
	}
	return releaseAll(ctx, c, out, grants)
}

// renewalDelay returns how soon a live host would renew those of its leases that are worth waiting for. Our clients renew
// after a third of a lease, and so within a third of what remains.
func renewalDelay(grants []grant) (delay time.Duration) {
	const longestLease = 90 * time.Second // the longest of the server's defaults
	const slack = 2 * time.Second
	for _, g := range grants {
		if g.Remaining <= longestLease {
			delay = max(delay, g.Remaining/3+slack)
		}
	}
	return delay
}

// choose returns the grants to release, and names the others.
func (opts *hostRelease) choose(out *printer, listed []grant) (chosen []grant) {
	for _, g := range listed {
		var reason, text string
		switch {
		case g.Remaining == client.Forever && !opts.persistent:
			reason = "persist"
			text = "it has no lease, and may guard a reboot; see --include-persist"
		case hostOf(g.Holder) != opts.host || g.Token == 0:
			reason = "unknown_host"
			text = "its ID does not prove its host; release it by name"
		default:
			chosen = append(chosen, g)
			continue
		}
		out.log(object{{"event", "skipped"}, {"semaphore", g.semaphore}, {"holder", g.Holder}, {"reason", reason}},
			fmt.Sprintf("%s: skipping %s: %s", termtext.Quote(g.semaphore), termtext.Quote(g.Holder), text))
	}
	return chosen
}

// checkStillSilent returns an error if the host has renewed a lease since the listing.
func (opts *hostRelease) checkStillSilent(ctx context.Context, c *client.Client, listed []grant) error {
	const rounding = 5 * time.Millisecond
	type id struct {
		semaphore string
		holder    string
	}
	ends := map[id]time.Duration{}
	var semaphores []client.Info
	for i, g := range listed {
		ends[id{g.semaphore, g.Holder}] = g.leaseEnd()
		if i == 0 || g.semaphore != listed[i-1].semaphore {
			semaphores = append(semaphores, client.Info{Name: g.semaphore, Holders: 1})
		}
	}

	// A new grant proves nothing, because a dead host's waiter can still get one.
	current, err := grantsOf(ctx, c, semaphores, opts.host, func() {})
	for _, g := range current {
		before, wasListed := ends[id{g.semaphore, g.Holder}]
		if wasListed && hostOf(g.Holder) == opts.host && g.leaseEnd()-before > rounding {
			return exitErrorf(exitRejected, "host %s is alive: %s has just renewed its lease of %s",
				termtext.Quote(opts.host), termtext.Quote(g.Holder), termtext.Quote(g.semaphore))
		}
	}
	return err
}

// releaseAll releases each grant by its token, so that a newer one of its holder stays.
func releaseAll(ctx context.Context, c *client.Client, out *printer, grants []grant) error {
	release := func(ctx context.Context, g grant) (client.Removal, error) {
		return c.Release(ctx, g.semaphore, g.Holder, g.Token, client.ReleaseOptions{Force: true})
	}

	released := 0
	progress := out.progress("grants released")
	unknown, err := settings.ForEach(ctx, grants, func(g grant) string { return g.semaphore }, release, func(g grant, result client.Removal) error {
		progress.add()
		if result != client.NotFound {
			released++
		}
		if !out.json {
			return nil
		}
		return out.printJSON(append(grantObject(g), member{"released", result != client.NotFound}))
	})
	progress.end()

	out.log(object{{"event", "summary"}, {"dry_run", false}, {"released", released}}, fmt.Sprintf("%d of %d grants released", released, len(grants)))
	if err != nil && released+len(unknown) > 0 {
		return fmt.Errorf("%w; run the command again to finish", err)
	}
	return err
}
