package proxy

import (
	"bytes"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	// refusalWindow is how long a copy outlives the sending of its body. A refusal takes about one round trip, but a response
	// can take minutes.
	refusalWindow = 5 * time.Second

	// freeCopyBytes of each copy do not count toward the limit, so that large bodies cannot crowd out ordinary ones.
	freeCopyBytes = 32 << 10

	// blockOverhead is about the memory that a block takes besides its bytes. It matters if a body arrives byte by byte.
	blockOverhead = 64
)

// copyAccount limits the memory of all copies.
//
// It is apart from the Limiter's buffer. Otherwise the copies of running requests would make the proxy reject waiting ones.
type copyAccount struct {
	mu   sync.Mutex
	free int64 // never negative
}

// reserve takes more bytes for a copy that already has some, and reports whether that was allowed.
func (a *copyAccount) reserve(has, more int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()

	// A copy leaves as much free as it takes, so that one upload cannot use up the memory.
	if has+more > a.free-more {
		return false
	}
	a.free -= more
	return true
}

func (a *copyAccount) release(bytes int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.free += bytes
}

// bodyCopy is the body of a request that the proxy may have to send again. On demand, it keeps what is read from it, as long as
// there is memory for that. Several readers can be open, but only one at a time may wait for the source.
type bodyCopy struct {
	source  io.Reader
	account *copyAccount

	mu      sync.Mutex
	keeping bool
	pinned  bool        // the copy is kept however long the response takes; set before the first read
	err     error       // with which the source has ended; io.EOF if it is complete
	expiry  *time.Timer // calls drop; nil until a reader has reached the end

	// Invariant: unless lost is set, blocks has every byte that was read from the source. A block never changes.
	blocks   net.Buffers
	lost     bool
	size     int64 // the memory of blocks
	reserved int64 // the part of size that counts in account
}

// keepForRefusal keeps the bytes that are read from now on, until refusalWindow after the last one.
func (c *bodyCopy) keepForRefusal() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.keeping = true
}

// isIntact reports whether a new reader would get the whole body.
func (c *bodyCopy) isIntact() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.lost && (c.err == nil || errors.Is(c.err, io.EOF))
}

// open returns a reader that starts at the beginning. If the copy is no longer intact, the reader fails.
func (c *bodyCopy) open() io.ReadCloser {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.expiry != nil {
		c.expiry.Stop()
		c.expiry = nil
	}
	return &copyReader{body: c, unread: slices.Clone(c.blocks), lost: c.lost}
}

// drop frees the copy. A reader that is open can go on.
func (c *bodyCopy) drop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dropLocked()
}

func (c *bodyCopy) dropLocked() {
	if c.expiry != nil {
		c.expiry.Stop()
	}
	if c.reserved > 0 {
		c.account.release(c.reserved)
	}
	c.reserved = 0
	c.blocks = nil
	c.lost = true
}

// readSource serves a reader that has got all blocks.
func (c *bodyCopy) readSource(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	n := 0
	if c.err == nil {
		c.mu.Unlock()
		var err error
		n, err = c.source.Read(p)
		c.mu.Lock()
		c.err = err
	}

	isWanted := c.keeping || c.pinned
	if c.lost || !isWanted || !c.reserve(n) {
		c.dropLocked()
		return n, c.err
	}
	if n > 0 {
		c.blocks = append(c.blocks, bytes.Clone(p[:n]))
	}
	if c.err != nil && c.expiry == nil && !c.pinned {
		c.expiry = time.AfterFunc(refusalWindow, c.drop)
	}
	return n, c.err
}

// reserve finds the memory for a block of n bytes, and reports whether there was any.
func (c *bodyCopy) reserve(n int) bool {
	if n == 0 {
		return true
	}
	size := c.size + int64(n) + blockOverhead
	more := size - freeCopyBytes - c.reserved
	if more > 0 {
		if !c.account.reserve(c.reserved, more) {
			return false
		}
		c.reserved += more
	}
	c.size = size
	return true
}

// copyReader reads a bodyCopy once.
type copyReader struct {
	body   *bodyCopy
	unread net.Buffers // of the blocks that the copy had when the reader was opened
	lost   bool        // the copy had lost bytes by then
}

func (r *copyReader) Read(p []byte) (int, error) {
	if r.lost {
		return 0, errors.New("the proxy no longer has a copy of the body")
	}
	if len(r.unread) == 0 {
		return r.body.readSource(p)
	}
	n, _ := r.unread.Read(p) // its only error is io.EOF, which need not be the end of the body
	return n, nil
}

// Close leaves the source open for the next reader.
func (r *copyReader) Close() error { return nil }
