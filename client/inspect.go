package client

import (
	"context"
	"errors"
	"iter"
	"math"
	"time"
)

const (
	// pageSize is the number of rows requested at a time.
	pageSize = 500
	// searchPageSize replaces it for the first page of a search, which starts at or near its row.
	searchPageSize = 16
)

// HolderInfo describes a current grant.
// Unstable: it may change in any release.
type HolderInfo struct {
	Holder    string
	Token     int64
	Slot      int64
	Permits   int64
	Remaining time.Duration // until the lease expires, or Forever
	Held      time.Duration // since the grant; unknown if Token is 0, as for a raw client in Redis mode
	Label     string        // by default the name and address of the connection
	Group     string
	Cost      int64 // the estimate
}

// WaiterInfo describes a queued request.
// Unstable: it may change in any release.
type WaiterInfo struct {
	Holder    string
	Permits   int64
	Waited    time.Duration
	Remaining time.Duration // until the request times out
	Label     string        // by default the name and address of the connection
	Group     string
	Priority  time.Duration
	Cost      int64 // the estimate
}

// NoLimit is the Limit of a group that only the capacity restricts.
const NoLimit = -1

// GroupInfo describes a group.
// Unstable: it may change in any release.
type GroupInfo struct {
	Group   string
	InUse   int64 // permits, including quarantined ones
	Waiters int64
	Limit   int64 // or NoLimit
	Weight  int64

	OwnLimit  int64 // the limit in the group's override, or NoLimit if Limit comes from the semaphore
	OwnRate   *Rate // the rate in the group's override, or nil
	OwnBudget *Rate // the budget in the group's override, or nil

	WaitReason WaitReason    // why the group's waiters wait
	Paused     time.Duration // until the group's own pause ends
	NextStart  time.Duration // until the group's own pause, rate and budget allow its next grant

	Rate            *Rate // OwnRate, or else the semaphore's GroupRate, or nil
	Budget          *Rate // OwnBudget, or else the semaphore's GroupBudget, or nil
	BudgetAvailable int64 // tokens in that budget; negative in debt
}

// Info returns the state, the settings and the counters of a semaphore.
// Unstable: it may change in any release.
func (c *Client) Info(ctx context.Context, name string) (Info, error) {
	return query[Info](ctx, c, readOnly, "SEM.INFO", name)
}

// Check reports whether holder currently holds the grant with the given token.
func (c *Client) Check(ctx context.Context, name, holder string, token int64) (bool, error) {
	return query[bool](ctx, c, readOnly, "SEM.CHECK", name, holder, token)
}

// Position returns the holder's position in the queue of its group: 1 if it is first, 0 if it is not queued.
func (c *Client) Position(ctx context.Context, name, holder string) (int64, error) {
	return query[int64](ctx, c, readOnly, "SEM.POSITION", name, holder)
}

// Holders iterates over the grants of a semaphore. Like the other iterators, it fetches pages on
// demand, so the result is not a snapshot, and it stops after yielding an error.
// Unstable: it may change in any release.
func (c *Client) Holders(ctx context.Context, name string) iter.Seq2[HolderInfo, error] {
	return paginate(func(cursor string) (string, []HolderInfo, error) {
		return fetchPage[HolderInfo](ctx, c, pageSize, "SEM.HOLDERS", name, "CURSOR", cursor)
	})
}

// FirstHolders returns the first n grants that [Client.Holders] lists, or all if there are fewer, and fetches few others.
// Unstable: it may change in any release.
func (c *Client) FirstHolders(ctx context.Context, name string, n int) ([]HolderInfo, error) {
	return c.firstHolders(ctx, name, n, n)
}

// AllHolders returns the grants of the semaphore that info describes. It asks for no larger pages than that has needed, so the
// server can answer many such calls in one batch.
// Unstable: it may change in any release.
func (c *Client) AllHolders(ctx context.Context, info Info) ([]HolderInfo, error) {
	return c.firstHolders(ctx, info.Name, math.MaxInt, int(info.Holders)+1)
}

// firstHolders returns up to n rows of SEM.HOLDERS with the given options. count is the size of the first page. A page
// can be empty although more follow, so each is twice as large as the one before.
func (c *Client) firstHolders(ctx context.Context, name string, n, count int, options ...any) ([]HolderInfo, error) {
	var holders []HolderInfo
	cursor := "0"
	for len(holders) < n {
		count = min(count, pageSize)
		args := append([]any{"SEM.HOLDERS", name, "CURSOR", cursor}, options...)
		next, rows, err := fetchPage[HolderInfo](ctx, c, count, args...)
		if err != nil {
			return nil, err
		}

		holders = append(holders, rows...)
		if next == "0" {
			break
		}
		cursor = next
		count *= 2
	}
	return holders[:min(max(n, 0), len(holders))], nil
}

// findHolder returns the grant of one holder, and reports whether there is one.
func (c *Client) findHolder(ctx context.Context, name, holder string) (HolderInfo, bool, error) {
	rows, err := c.firstHolders(ctx, name, 1, searchPageSize, "HOLDER", holder)
	if err != nil || len(rows) == 0 {
		return HolderInfo{}, false, err
	}
	return rows[0], true, nil
}

// Waiters iterates over the waiters of a semaphore. Those of one group are in queue order.
// Unstable: it may change in any release.
func (c *Client) Waiters(ctx context.Context, name string) iter.Seq2[WaiterInfo, error] {
	return paginate(func(cursor string) (string, []WaiterInfo, error) {
		return fetchPage[WaiterInfo](ctx, c, pageSize, "SEM.WAITERS", name, "CURSOR", cursor)
	})
}

// Groups iterates over the groups that hold permits, wait, are paused or have an override. It requires cluster mode.
// Unstable: it may change in any release.
func (c *Client) Groups(ctx context.Context, name string) iter.Seq2[GroupInfo, error] {
	return paginate(func(cursor string) (string, []GroupInfo, error) {
		return fetchPage[GroupInfo](ctx, c, pageSize, "SEM.GROUPS", name, "CURSOR", cursor)
	})
}

// FindGroup returns one of the groups that [Client.Groups] lists, and reports whether it is among them. It takes one short
// command, however many groups there are.
// Unstable: it may change in any release.
func (c *Client) FindGroup(ctx context.Context, name, group string) (GroupInfo, bool, error) {
	_, rows, err := fetchPage[GroupInfo](ctx, c, pageSize, "SEM.GROUPS", name, "GROUP", group)
	if err != nil || len(rows) == 0 {
		return GroupInfo{}, false, err
	}
	return rows[0], true, nil
}

// Names iterates over the semaphore names that match a glob pattern, in no particular order.
// Unstable: it may change in any release.
func (c *Client) Names(ctx context.Context, pattern string) iter.Seq2[string, error] {
	return paginate(func(cursor string) (string, []string, error) {
		return fetchPage[string](ctx, c, pageSize, "SEM.SCAN", cursor, "MATCH", pattern)
	})
}

// Semaphores is like Names, but yields the Info of each semaphore.
// Unstable: it may change in any release.
func (c *Client) Semaphores(ctx context.Context, pattern string) iter.Seq2[Info, error] {
	return paginate(func(cursor string) (string, []Info, error) {
		next, names, err := fetchPage[string](ctx, c, pageSize, "SEM.SCAN", cursor, "MATCH", pattern)
		if err != nil || len(names) == 0 {
			return next, nil, err
		}
		infos, err := c.infos(ctx, names)
		return next, infos, err
	})
}

// infos pipelines SEM.INFO for all names, and skips semaphores that no longer exist.
func (c *Client) infos(ctx context.Context, names []string) ([]Info, error) {
	var commands [][]any
	for _, name := range names {
		commands = append(commands, []any{"SEM.INFO", name})
	}
	result, err := c.failover.exec(ctx, ordinary, readOnly, commands...)
	if err != nil {
		return nil, err
	}

	var infos []Info
	for _, reply := range result.replies {
		var info Info
		err := decode(reply, &info)
		if errors.Is(err, ErrNoSemaphore) {
			continue
		}
		if err != nil {
			return nil, err
		}
		infos = append(infos, info)
	}
	return infos, nil
}

// fetchPage runs a command that replies with a cursor and a list of about count rows.
func fetchPage[T any](ctx context.Context, c *Client, count int, args ...any) (next string, rows arrayOf[T], err error) {
	result, err := c.failover.exec(ctx, ordinary, readOnly, append(args, "COUNT", count))
	if err != nil {
		return "", nil, err
	}
	err = decode(result.replies[0], tuple{&next, &rows})
	return next, rows, err
}

// paginate yields the rows of all pages. As in Redis, the first and last cursors are "0".
func paginate[T any](fetch func(cursor string) (next string, rows []T, err error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		cursor := "0"
		for {
			next, rows, err := fetch(cursor)
			if err != nil {
				var none T
				yield(none, err)
				return
			}
			for _, row := range rows {
				if !yield(row, nil) {
					return
				}
			}
			if next == "0" {
				return
			}
			cursor = next
		}
	}
}
