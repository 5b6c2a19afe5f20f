package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"strings"

	"github.com/semserver/semserver/semaphore"
)

// tagLabel makes a label unique. To the server, a retry looks the same as another process with the
// same holder ID. An Exclusive request tells them apart by the label of the waiter or grant.
func tagLabel(label string) string {
	tag := " #" + rand.Text()[:10]
	return strings.TrimSpace(label[:min(len(label), semaphore.MaxName-len(tag))] + tag)
}

// checkWaiter returns ErrHolderInUse if another process is queued under an exclusive holder ID.
// If two processes pass this check together, the server supersedes one, which then fails.
func (a *acquisition) checkWaiter(ctx context.Context) error {
	if !a.exclusive {
		return nil
	}
	position, err := a.client.Position(ctx, a.name, a.holder)
	switch {
	case errors.Is(err, ErrNoSemaphore), errors.Is(err, errNoPerm):
		return nil
	case errors.Is(err, errBadArgument) && !errors.Is(err, ErrUnavailable):
		return nil // a cluster rejects SEM.POSITION until all of its nodes are known to support it
	case err != nil || position == 0:
		return err
	case a.unresolved == 0:
		return ErrHolderInUse
	}
	for w, err := range a.client.Waiters(ctx, a.name) {
		if errors.Is(err, errNoPerm) {
			break // the waiter is most likely our own, and superseding it is safe
		}
		if err != nil || w.Holder == a.holder && w.Client != a.label {
			return cmp.Or(err, ErrHolderInUse)
		}
	}
	return nil
}

// findOwnToken returns the token that was granted to an unresolved exclusive request, or 0.
func (a *acquisition) findOwnToken(ctx context.Context) (int64, error) {
	if a.unresolved == 0 {
		return 0, nil
	}
	for h, err := range a.client.Holders(ctx, a.name) {
		if err != nil || h.Holder == a.holder && h.Client == a.label {
			return h.Token, err
		}
	}
	return 0, nil
}
