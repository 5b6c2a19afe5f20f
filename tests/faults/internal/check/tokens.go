package check

import (
	"fmt"

	"github.com/semserver/semserver/tests/faults/internal/history"
)

// checkTokenOrder verifies that tokens are unique, and that a grant requested after another was acknowledged
// has a larger token.
func checkTokenOrder(c *checker) []Violation {
	found := c.duplicateTokens()
	var earliest *grant // first acknowledged grant with a larger token
	for i := len(c.grants) - 1; i >= 0; i-- {
		g := c.grants[i]
		if earliest != nil && earliest.ack.Return < g.origin.Call {
			found = append(found, c.violation("tokens", fmt.Sprintf("token %d was issued after %d", g.token, earliest.token), earliest.ack, g.origin))
		}
		if earliest == nil || g.ack.Return < earliest.ack.Return {
			earliest = g
		}
	}
	return found
}

func (c *checker) duplicateTokens() []Violation {
	var found []Violation
	for _, g := range c.grants {
		if !g.hasOrigin {
			found = append(found, c.violation("tokens", "replay of a grant that no request created", g.ack))
		}
		for _, o := range g.ops {
			if o.Kind != history.Acquire {
				continue
			}
			reply := o.Result.Grant
			twice := !reply.Replayed && (o.Call != g.origin.Call || o.Client != g.origin.Client)
			if reply.Holder != g.holder || o.Holder != g.holder || twice {
				found = append(found, c.violation("tokens", fmt.Sprintf("token %d was issued twice", g.token), g.origin, o))
			}
		}
	}
	return found
}
