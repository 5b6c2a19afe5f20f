package settings

import (
	"context"
	"errors"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/internal/semfile"
)

// HoldLimit is a max-hold that a change sets or lowers while the semaphore has holders.
type HoldLimit struct {
	Name    string
	MaxHold time.Duration

	client *client.Client
}

// appendHoldLimit appends the HoldLimit of one change, if it has one. before is nil for a new semaphore.
func appendHoldLimit(limits []HoldLimit, c *client.Client, before *Semaphore, after semfile.Entry) []HoldLimit {
	if before == nil || before.Taken == 0 {
		return limits
	}

	from := before.Settings.MaxHold.Value
	to := after.Settings.MaxHold.Value
	lowered := to > 0 && (from == 0 || to < from)
	if !lowered {
		return limits
	}
	return append(limits, HoldLimit{Name: before.Name, MaxHold: to, client: c})
}

// HoldLimitsOf returns that of a change to one semaphore, if it has one.
func HoldLimitsOf(c *client.Client, before client.Info, changes client.Settings) []HoldLimit {
	after := semfile.Entry{Settings: settingsOf(changes)}
	return appendHoldLimit(nil, c, newSemaphore(before), after)
}

// Holders returns the holders that are older than the limit, or will be before their current lease ends.
func (l HoldLimit) Holders(ctx context.Context) ([]client.HolderInfo, error) {
	var holders []client.HolderInfo
	for h, err := range l.client.Holders(ctx, l.Name) {
		if errors.Is(err, client.ErrNoSemaphore) {
			break // it was deleted a moment ago
		}
		if err != nil {
			return nil, err
		}
		if h.Token == 0 {
			continue // a raw client sets its own lease, and its age is unknown
		}
		if h.Remaining > l.MaxHold-h.Held { // a sum could overflow
			holders = append(holders, h)
		}
	}
	return holders, nil
}
