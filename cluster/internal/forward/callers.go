package forward

import (
	"encoding/binary"

	"github.com/semserver/semserver/fsm"
)

// callersSize is the size of encoded Callers.
const callersSize = 8

// Callers counts the client connections that have requests in a batch. The leader uses the counts to decide how long
// its next entry waits for more requests (commitDelay in package batcher). A follower sends them along with the
// batch, but they are not part of the log.
type Callers struct {
	Connections int // connections that have requests in the batch
	Blocking    int // those whose last request is an Acquire that blocks the connection while it is queued
}

// Senders returns how many of the connections can send again once they have their replies. That is all of them,
// except those whose blocking Acquire was queued. The result does not say which connection a queued request came
// from, so Senders may count too few if the batch has both blocking and asynchronous Acquires.
func (c Callers) Senders(result fsm.BatchResult) int {
	if c.Blocking == 0 {
		return c.Connections
	}
	queued := 0
	for _, r := range result.Replies {
		if _, ok := r.Value.(fsm.Queued); ok {
			queued++
		}
	}
	return c.Connections - min(c.Blocking, queued)
}

func appendCallers(dst []byte, c Callers) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, uint32(c.Connections))
	return binary.LittleEndian.AppendUint32(dst, uint32(c.Blocking))
}

// decodeCallers decodes the start of body, and returns the rest.
func decodeCallers(body []byte) (c Callers, rest []byte, err error) {
	if len(body) < callersSize {
		return c, nil, errMalformed
	}
	c.Connections = int(binary.LittleEndian.Uint32(body))
	c.Blocking = int(binary.LittleEndian.Uint32(body[4:]))
	return c, body[callersSize:], nil
}
