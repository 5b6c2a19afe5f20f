package server

import (
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server/internal/stream"
)

const (
	// freeBytes is how much work in progress a connection may have without a reservation: a few requests, or replies that
	// are sure to fit into the pooled write buffer.
	freeBytes = stream.BufferSize / 2
	// reserveStep is how much more than it needs a connection reserves, so that it does not ask for each request.
	reserveStep = 16 << 10
	// maxOutputBytes is the buffered output that triggers a flush, even if there is memory for more.
	maxOutputBytes = 256 << 10

	// callMemory is what a request needs from the parser to its reply, here and in the backend, apart from its texts.
	callMemory = 768
	// unsentMemory is what an element of conn.unsent keeps alive, and rangeMemory the size of a semaphore.Range.
	unsentMemory = 192
	rangeMemory  = 16

	// maxKept is the largest capacity of a slice that a connection keeps for its next batch.
	maxKept = 20
)

// memoryOfCalls estimates the memory of calls with this many bytes on the wire. Their texts are copied into the request,
// and again by the backend.
func memoryOfCalls(count, bytes int) int { return count*callMemory + 2*bytes }

// memoryOfSlots returns the part of the replies that their requests do not predict: a grant can have many ranges of slots.
func memoryOfSlots(replies []semaphore.Reply) (bytes int) {
	for i := range replies {
		if grant, ok := replies[i].Value.(*semaphore.Grant); ok {
			bytes += len(grant.Slots) * rangeMemory
		}
	}
	return bytes
}

// hasRoom reports whether the connection may go on without executing its batch and flushing its replies. This is the
// back-pressure on pipelines: when memory is tight, they proceed a few commands at a time.
func (c *conn) hasRoom() bool {
	if c.out.Len() >= maxOutputBytes {
		return false
	}
	return c.reserve(c.batch.memory + c.out.Len() + len(c.unsent)*unsentMemory)
}

// reserve makes sure that the connection may have this many bytes of work in progress until its next flush.
func (c *conn) reserve(bytes int) bool {
	missing := bytes - freeBytes - c.reserved
	if missing <= 0 {
		return true
	}
	if !c.session.LoggedIn() || !c.server.buffers.Reserve(missing+reserveStep, c.reserved) {
		return false
	}
	c.reserved += missing + reserveStep
	return true
}

// flushIfFull is for the loops that encode the replies to a batch. A reply can be much larger than its request.
func (c *conn) flushIfFull() {
	if c.out.Len() > freeBytes && !c.hasRoom() {
		c.flush()
	}
}

// endReservation must be called before the connection waits for its client. What it holds then is charged instead.
func (c *conn) endReservation() {
	if c.reserved > 0 {
		c.server.buffers.Release(c.reserved)
		c.reserved = 0
	}
}

// chargeBuffers reports the memory of the connection to the buffer limiter, which may disconnect other clients to make room. Call
// it after that memory has changed, and before the connection blocks.
func (c *conn) chargeBuffers() {
	bytes := c.stream.Memory() + c.session.WaitMemory() + c.batch.memory + len(c.unsent)*unsentMemory
	for _, page := range c.pages {
		bytes += cap(page)
	}
	for _, channel := range c.channels {
		bytes += len(channel)
	}
	if c.tx != nil {
		bytes += c.tx.memory
	}
	c.account.Set(bytes - c.reserved) // the buffer limiter counts the reserved part already
}

// emptied returns an empty slice. It reuses the array only if that is small, because an idle connection is not charged for it.
func emptied[T any](s []T) []T {
	if cap(s) > maxKept {
		return nil
	}
	clear(s)
	return s[:0]
}
