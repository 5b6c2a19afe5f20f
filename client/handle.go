package client

import (
	"context"
	"fmt"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

// Resume takes over a permit that a process has detached, in any of our libraries; see [Permit.Detach]. It renews the
// lease with the permit's token, and keeps renewing it as Acquire does. It never acquires: if the permit has expired
// or was released, Resume returns a *LostError.
//
// Any other error leaves the permit as it is, so the caller can try again. An invalid handle is ErrInvalid.
// ctx limits only this call.
func (c *Client) Resume(ctx context.Context, handle string) (*Permit, error) {
	r, g, err := parseHandle(handle)
	if err != nil {
		return nil, err
	}
	if err := c.beginPending(); err != nil {
		return nil, err
	}
	defer c.pending.Done()

	// The work has failed open in the other process, and goes on without a permit.
	workCtx := context.WithoutCancel(ctx)
	if g.token == 0 {
		c.failOpen.enter(r.name)
		return c.newPermit(workCtx, r, placeholderGrant(), ErrUnavailable), nil
	}

	g.lease, err = c.restartLease(ctx, r, g.token, 0)
	if err != nil {
		return nil, err
	}
	if c.ctx.Err() != nil {
		return nil, ErrClosed // a closed client cannot renew the grant
	}
	if g.lease.length == 0 {
		return nil, &LostError{Name: r.name, Holder: r.holder, Token: g.token, Reason: notHeldError(g.lease.reason)}
	}
	return c.newPermit(workCtx, r, g, nil), nil
}

// handlePattern matches semserver:NAME:HOLDER:TOKEN:SLOTS. sdk/README.md specifies that format for all libraries.
var handlePattern = regexp.MustCompile(`^semserver:([^:]+):([^:]+):(\d{1,16}):(\d{1,16}-\d{1,16}(?:,\d{1,16}-\d{1,16})*)?$`)

func formatHandle(r *request, g grant) string {
	ranges := make([]string, len(g.slots))
	for i, s := range g.slots {
		ranges[i] = fmt.Sprintf("%d-%d", s.First, s.Last)
	}
	return fmt.Sprintf("semserver:%s:%s:%d:%s", url.QueryEscape(r.name), url.QueryEscape(r.holder), g.token, strings.Join(ranges, ","))
}

// parseHandle is the inverse of formatHandle. The grant has no lease.
func parseHandle(handle string) (*request, grant, error) {
	fields := handlePattern.FindStringSubmatch(handle)
	if fields == nil {
		return nil, grant{}, fmt.Errorf("%w: %.100q is not the handle of a detached permit", ErrInvalid, handle)
	}

	name, err := url.QueryUnescape(fields[1])
	if err != nil {
		return nil, grant{}, fmt.Errorf("%w: the name in the handle: %w", ErrInvalid, err)
	}
	holder, err := url.QueryUnescape(fields[2])
	if err != nil {
		return nil, grant{}, fmt.Errorf("%w: the holder ID in the handle: %w", ErrInvalid, err)
	}
	r, err := newRequest(name, []Option{Holder(holder)})
	if err != nil {
		return nil, grant{}, err
	}

	number := func(digits string) int64 {
		n, _ := strconv.ParseInt(digits, 10, 64) // the pattern allows only numbers that fit
		return n
	}
	g := grant{token: number(fields[3])}
	for slots := range strings.SplitSeq(fields[4], ",") {
		if first, last, ok := strings.Cut(slots, "-"); ok {
			g.slots = append(g.slots, Slots{First: number(first), Last: number(last)})
		}
	}
	return r, g, nil
}
