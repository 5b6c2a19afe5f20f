package check

import (
	"fmt"
	"slices"
	"time"

	"github.com/semserver/semserver/tests/faults/internal/history"
)

// rejectedCodes returns the codes with which a cluster may reject a valid request.
func rejectedCodes() []string { return []string{"CLUSTERDOWN", "SHUTDOWN", "SUPERSEDED"} }

// unknownCodes returns the codes that leave the outcome of a request unknown.
func unknownCodes() []string {
	return []string{"UNCERTAIN", "SHUTDOWN", history.Broken, history.HungUp, history.TimedOut}
}

// checkReplies verifies that no reply is late, early, or an unexpected error.
func checkReplies(c *checker) []Violation {
	var found []Violation
	for _, o := range c.ops {
		if reason := c.replyProblem(o); reason != "" {
			found = append(found, c.violation("replies", reason, o))
		}
	}
	return found
}

func (c *checker) replyProblem(o history.Op) string {
	r := o.Result
	switch {
	case o.Kind == history.Resize:
		return "" // the Go client has errors and timeouts of its own
	case r.Outcome == history.Rejected && !slices.Contains(rejectedCodes(), r.Code):
		return "unexpected rejection"
	case r.Outcome == history.Unknown && !slices.Contains(unknownCodes(), r.Code):
		return "unexpected error"
	case r.Code == history.HungUp:
		return ""
	case o.Return-o.Call > ReplyTimeout(c.config, o)+c.downtime(o):
		return fmt.Sprintf("request took %v", o.Return-o.Call)
	case r.Code == history.TimedOut && c.downtime(o) == 0:
		return "no reply"
	case r.Outcome == history.Null && o.Return-o.Call < minElapsed(o.Wait) && !c.cancelled(o):
		return "null reply before WAIT elapsed"
	}
	return ""
}

// ReplyTimeout returns how long a running node may take to reply to o.
func ReplyTimeout(cfg Config, o history.Op) time.Duration {
	wait := o.Wait
	if wait == 0 {
		wait = cfg.Hold
	}
	return wait + replyMargin + cfg.Slack
}

// downtime returns how long the node was down while o was in flight.
func (c *checker) downtime(o history.Op) time.Duration {
	var total time.Duration
	for _, f := range c.log.Faults {
		if slices.Contains(f.Down, o.Node) && f.From <= o.Return && f.To >= o.Call {
			total += min(f.To, o.Return) - max(f.From, o.Call)
		}
	}
	return total
}

func (c *checker) cancelled(o history.Op) bool {
	return slices.ContainsFunc(c.ops, func(cancel history.Op) bool {
		return cancel.Kind == history.Cancel && cancel.Holder == o.Holder && cancel.Call <= o.Return && cancel.Return >= o.Call
	})
}
