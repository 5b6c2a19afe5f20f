package main

import (
	"context"
	"fmt"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/settings"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
)

// maxNamedHolders is how many holders of one semaphore logEndedHolders names, except with --json.
const maxNamedHolders = 10

// logEndedHolders names the holders that a lower max-hold ends. It returns no error, because a user who may not list
// holders can still make the change.
func logEndedHolders(ctx context.Context, out *printer, limits []settings.HoldLimit, dryRun bool) {
	verb := "will end"
	if dryRun {
		verb = "would end"
	}

	for _, limit := range limits {
		subject := fmt.Sprintf("%s: max-hold %s %s", termtext.Quote(limit.Name), termtext.FormatDuration(limit.MaxHold), verb)
		event := object{{"event", "max_hold"}, {"semaphore", limit.Name}, {"max_hold_ms", limit.MaxHold.Milliseconds()}}

		holders, err := limit.Holders(ctx)
		if err != nil {
			text := fmt.Sprintf("%s any older holders, which cannot be listed: %v", subject, err)
			out.log(append(event, object{{"error", err.Error()}}...), text)
			if statusFor(err) != exitRejected {
				return // each further listing would wait for the same outage
			}
			continue
		}

		for i, h := range holders {
			if i == maxNamedHolders && !out.json {
				out.log(nil, fmt.Sprintf("%s: max-hold affects %d more holders", termtext.Quote(limit.Name), len(holders)-i))
				break
			}
			text := subject + " " + describeHolder(h)
			if h.Remaining == client.Forever {
				text = describePersistentHolder(limit, h)
			}
			out.log(append(event, holderObject(h)...), text)
		}
	}
}

func describePersistentHolder(limit settings.HoldLimit, h client.HolderInfo) string {
	return fmt.Sprintf("%s: max-hold %s does not end %s, unless it renews: it has no lease (PERSIST); to free it now: semctl release %s %s",
		termtext.Quote(limit.Name), termtext.FormatDuration(limit.MaxHold), describeHolder(h),
		termtext.Quote(shellQuote(limit.Name)), termtext.Quote(shellQuote(h.Holder)))
}

func describeHolder(h client.HolderInfo) string {
	text := "holder " + termtext.Quote(h.Holder)
	if h.Label != "" {
		text += " (" + termtext.Quote(h.Label) + ")"
	}
	return text + ", which has held its permit for " + termtext.FormatDuration(h.Held)
}
