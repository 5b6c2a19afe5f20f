package server

import (
	"context"
	"time"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/semaphore"
)

const (
	// maxRowsInProgress limits the rows of the listings that the server is fetching and encoding, over all connections.
	// The buffer limit cannot cover them, because their size is not known yet. This one also keeps listings from crowding
	// out other requests in the backend.
	maxRowsInProgress = 4 * semaphore.MaxCount
	// listingQueueTimeout is how long a listing waits in the queue.
	listingQueueTimeout = time.Second
)

// enterListings waits until a listing with this many rows may run. If it returns nil, the caller must call leaveListings,
// and must not wait for the client until then.
func (c *conn) enterListings(rows int) error {
	if rows == 0 {
		return nil
	}

	leave, ok := c.server.listings.TryEnter(c.client(), rows)
	if !ok {
		// The earlier commands of a pipeline may be renewals, so they must not wait with the listing.
		c.execBatch()
		c.flush()

		ctx, cancel := context.WithTimeout(context.Background(), listingQueueTimeout)
		defer cancel()
		leave, ok = c.server.listings.Enter(ctx, c.client(), rows)
	}
	if !ok {
		return errTooManyListings
	}
	c.leaveGate = append(c.leaveGate, leave)
	return nil
}

// leaveListings charges the encoded listings to the buffer limit, and only then lets the next ones begin.
func (c *conn) leaveListings() {
	if c.leaveGate == nil {
		return
	}
	c.chargeBuffers()
	for _, leave := range c.leaveGate {
		leave()
	}
	c.leaveGate = nil
}

// encodePages encodes the replies to the listings among calls into c.pages, and leaves the gate. replies is the result of
// Session.Do.
//
// The pages cannot go into the write buffer yet, because the replies before them may have to wait for the client.
func (c *conn) encodePages(calls []command.Call, replies []semaphore.Reply) {
	for i := range calls {
		call := &calls[i]
		if call.Request == nil {
			continue
		}
		reply := &replies[0]
		replies = replies[1:]
		if call.Rows == 0 {
			continue
		}

		c.pages = append(c.pages, c.out.Aside(func() { c.encodeReply(call, *reply) }))
		reply.Value = nil // frees the rows
	}

	c.leaveListings()
}

// writePage moves the oldest of c.pages to the write buffer.
func (c *conn) writePage() {
	c.out.Raw(c.pages[0])
	c.pages[0] = nil
	c.pages = c.pages[1:]
}
