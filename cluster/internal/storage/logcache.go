package storage

import (
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// The limits of the cache.
const (
	maxCachedEntries = 64
	maxCachedBytes   = 8 << 20
	// minCachedEntries applies even above maxCachedBytes. It exceeds the entries that a leader has in flight, which
	// replication must find without waiting for their fsync.
	minCachedEntries = 4
)

// logCache is a raft.LogStore that keeps the latest entries in memory, for replication. It replaces raft.LogCache,
// which limits only their number. One entry can have several megabytes.
type logCache struct {
	raft.LogStore

	mu      sync.Mutex
	entries []*raft.Log // in the order of writing
	// Invariant: bytes is the total length of the entries' data.
	bytes int
}

// GetLog implements raft.LogStore.
func (c *logCache) GetLog(index uint64, entry *raft.Log) error {
	cached := c.find(index)
	if cached == nil {
		return c.LogStore.GetLog(index, entry)
	}
	*entry = *cached
	return nil
}

// find returns the entry that was last written at an index, or nil.
func (c *logCache) find(index uint64) *raft.Log {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, entry := range slices.Backward(c.entries) {
		if entry.Index == index {
			return entry
		}
	}
	return nil
}

// StoreLog implements raft.LogStore.
func (c *logCache) StoreLog(entry *raft.Log) error { return c.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (c *logCache) StoreLogs(entries []*raft.Log) error {
	if err := c.LogStore.StoreLogs(entries); err != nil {
		return err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	for _, entry := range entries {
		c.entries = append(c.entries, entry)
		c.bytes += len(entry.Data)
	}
	for c.overLimit() {
		c.bytes -= len(c.entries[0].Data)
		c.entries[0] = nil // the array would keep the entry in memory
		c.entries = c.entries[1:]
	}
	return nil
}

// overLimit reports whether the oldest entry must go. The caller holds mu.
func (c *logCache) overLimit() bool {
	if len(c.entries) <= minCachedEntries {
		return false
	}
	return len(c.entries) > maxCachedEntries || c.bytes > maxCachedBytes
}

// DeleteRange implements raft.LogStore. Deletions are rare, so it simply empties the cache.
func (c *logCache) DeleteRange(from, to uint64) error {
	c.mu.Lock()
	c.entries = nil
	c.bytes = 0
	c.mu.Unlock()

	return c.LogStore.DeleteRange(from, to)
}
