package load

import (
	"fmt"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/tests/faults/internal/history"
)

// commandArgs returns the command for o.
func commandArgs(o history.Op) []any {
	args := []any{"SEM." + string(o.Kind), o.Key}
	if o.Kind == history.Acquire {
		args = append(args, "HOLDER", o.Holder, "PERMITS", o.Permits, "LEASE", o.Lease.Milliseconds(), "DETAILS")
		if o.Wait > 0 {
			args = append(args, "WAIT", o.Wait.Milliseconds())
		}
		if o.Fresh {
			args = append(args, "FRESH")
		}
		return args
	}
	if o.Holder != "" {
		args = append(args, o.Holder)
	}
	switch o.Kind {
	case history.Check:
		return append(args, o.Token)
	case history.Waiters:
		return append(args, "COUNT", 1000)
	}
	if o.Lease > 0 {
		args = append(args, "LEASE", o.Lease.Milliseconds())
	}
	if o.Token != 0 {
		args = append(args, "TOKEN", o.Token)
	}
	return args
}

// mayHaveEffect reports whether o can take effect although it has failed with this code. After SHUTDOWN, a waiter keeps
// its position for the grace period, and permits can be reserved for it.
func mayHaveEffect(o history.Op, code string) bool {
	return code == "UNCERTAIN" || (code == "SHUTDOWN" && o.Wait > 0)
}

// parseReply converts the reply to o into a result.
func parseReply(o history.Op, reply any) history.Result {
	if replyErr, ok := reply.(resptest.Error); ok {
		r := history.Result{Outcome: history.Rejected, Code: replyErr.Code(), Text: replyErr.Error()}
		if mayHaveEffect(o, r.Code) {
			r.Outcome = history.Unknown
		}
		return r
	}
	var r history.Result
	var err error
	switch o.Kind {
	case history.Acquire:
		r, err = parseGrant(reply)
	case history.Waiters:
		r, err = parseQueue(reply)
	case history.Info:
		r, err = parseCounters(reply)
	default:
		n, ok := reply.(int64)
		r.Outcome = history.Done
		r.Number = n
		if !ok {
			err = fmt.Errorf("not a number")
		}
	}
	if err != nil {
		return history.Result{Outcome: history.Unknown, Code: "malformed", Text: fmt.Sprintf("%v: %v", err, reply)}
	}
	return r
}

func parseGrant(reply any) (history.Result, error) {
	if resptest.IsRefusal(reply) {
		return history.Result{Outcome: history.Null}, nil
	}

	r := history.Result{Outcome: history.Done}
	g, err := resptest.AsDetailedGrant(reply)
	if err != nil {
		return r, err
	}
	if len(g.Slots) == 0 || g.Slots[0] != g.Slot {
		return r, fmt.Errorf("slot does not match the first slot range")
	}

	r.Grant.Holder = g.Holder
	r.Grant.Token = g.Token
	r.Grant.Lease = time.Duration(g.Leased) * time.Millisecond
	r.Grant.Replayed = g.Replayed
	r.Grant.Slots = g.Slots
	return r, nil
}

func parseQueue(reply any) (history.Result, error) {
	r := history.Result{Outcome: history.Done}
	var next string
	var rows []any
	page, _ := reply.([]any)
	if err := scan(page, &next, &rows); err != nil || next != "0" {
		return r, fmt.Errorf("incomplete list of waiters")
	}
	for _, elem := range rows {
		row, _ := elem.([]any)
		if len(row) < 6 {
			return r, fmt.Errorf("not a waiter: %v", elem)
		}
		r.Queue = append(r.Queue, fmt.Sprint(row[0]))
	}
	return r, nil
}

func parseCounters(reply any) (history.Result, error) {
	r := history.Result{Outcome: history.Done}
	pairs, _ := reply.([]any)
	found := 0
	for i := 0; i+1 < len(pairs); i += 2 {
		n, isNumber := pairs[i+1].(int64)
		if dst := counterField(&r, fmt.Sprint(pairs[i])); dst != nil && isNumber {
			*dst = n
			found++
		}
	}
	if found != 5 {
		return r, fmt.Errorf("missing counters")
	}
	return r, nil
}

func counterField(r *history.Result, name string) *int64 {
	switch name {
	case "capacity":
		return &r.Counters.Capacity
	case "in_use":
		return &r.Counters.InUse
	case "available":
		return &r.Counters.Available
	case "holders":
		return &r.Counters.Holders
	case "waiters":
		return &r.Counters.Waiters
	}
	return nil
}

// scan copies the elements of row into targets, like sql.Row.Scan.
func scan(row []any, targets ...any) error {
	if len(row) != len(targets) {
		return fmt.Errorf("got %d elements, want %d", len(row), len(targets))
	}
	for i, target := range targets {
		var ok bool
		switch dst := target.(type) {
		case *string:
			*dst, ok = row[i].(string)
		case *[]any:
			*dst, ok = row[i].([]any)
		}
		if !ok {
			return fmt.Errorf("element %d is %v", i, row[i])
		}
	}
	return nil
}
