package server

import (
	"context"
	"time"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server/internal/stream"
)

const (
	// maxRowsInProgress limits the rows of the listings that the server is fetching and encoding, over all connections.
	// The budget cannot limit them, because their size is not known yet. The limit also keeps listings from crowding
	// out other requests in the backend.
	maxRowsInProgress = 4 * semaphore.MaxCount
	// listingQueueTimeout is how long a listing waits in the queue.
	listingQueueTimeout = time.Second
)

// chargeBuffers reports the memory of the connection to Config.Buffers, which may disconnect other clients to make
// room. Call it after that memory has changed, and before the connection blocks.
func (c *conn) chargeBuffers() {
	bytes := c.stream.Memory() + c.waits.resultBytes()
	if c.batchBytes > stream.BufferSize { // a batch that came in one pooled buffer is free, like that buffer
		bytes += c.batchBytes
	}
	for _, page := range c.pages {
		bytes += cap(page)
	}
	for _, channel := range c.channels {
		bytes += len(channel)
	}
	if c.tx != nil {
		bytes += c.tx.memory
	}
	c.account.Set(bytes + c.execMemory)
}

// reserveRows waits until a listing may run. If it returns nil, the caller must call releaseRows, and must not wait
// for the client until then.
func (c *conn) reserveRows(rows int) error {
	inProgress := c.server.rowsInProgress
	if rows == 0 || inProgress.TryAcquire(int64(rows)) {
		return nil
	}

	// The earlier commands of a pipeline may be renewals, so they must not wait with the listing.
	c.execBatch()
	c.flush()

	ctx, cancel := context.WithTimeout(context.Background(), listingQueueTimeout)
	defer cancel()
	if err := inProgress.Acquire(ctx, int64(rows)); err != nil {
		return errTooManyListings
	}
	return nil
}

// releaseRows charges the encoded listing to the budget, and only then lets the next one begin.
func (c *conn) releaseRows(rows int) {
	c.chargeBuffers()
	c.server.rowsInProgress.Release(int64(rows))
}

// encodePages encodes the replies to the listings among calls into c.pages, and releases the rows that were reserved
// for them. replies is the result of callBackend.
//
// The pages cannot go into the write buffer yet, because the replies before them may have to wait for the client.
func (c *conn) encodePages(calls []command.Call, replies []semaphore.Reply) {
	rows := 0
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
		rows += call.Rows
	}

	if rows > 0 {
		c.releaseRows(rows)
	}
}

// writePage moves the oldest of c.pages to the write buffer.
func (c *conn) writePage() {
	c.out.Raw(c.pages[0])
	c.pages[0] = nil
	c.pages = c.pages[1:]
}
