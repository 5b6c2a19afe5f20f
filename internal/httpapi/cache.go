package httpapi

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/internal/acl"
)

const (
	cacheLifetime = time.Second
	// maxCacheBytes limits the cache, because a client can invent any number of URIs.
	maxCacheBytes = 16 << 20
	// maxCachedResponse has room for what the console reads. A larger response always passes the gate. Otherwise a
	// client could request it so fast that the charges push everyone else out of Config.Buffers.
	maxCachedResponse = 512 << 10
	// cacheEntryOverhead is about the memory of an entry, apart from its URI and body.
	cacheEntryOverhead = 512
)

// cache shares responses between requests with cached=true. In cluster mode every read goes through the Raft log.
// Without the cache, each open web console would add to the log's load. The zero cache is ready to use.
type cache struct {
	entries sync.Map     // from cacheKey to *cacheEntry
	bytes   atomic.Int64 // of the entries that have a response
}

// cacheKey includes the user, because responses depend on permissions. Reloading the users creates new acl.User values,
// so no response from before the reload is served afterwards.
type cacheKey struct {
	user *acl.User
	uri  string
}

// cacheEntry is filled by the first request for it. Later requests wait for that one.
type cacheEntry struct {
	fill     sync.Once
	response *response // nil if it did not fit into the cache
}

// wrap returns an operation that uses the cache if the request asks for it.
func (c *cache) wrap(op operation) operation {
	return func(r *request) response {
		cached, err := r.flag("cached")
		if err != nil {
			return errorResponse(err)
		}
		if !cached {
			return op(r)
		}

		key := cacheKey{user: r.runner.User(), uri: r.RequestURI}
		stored, _ := c.entries.LoadOrStore(key, new(cacheEntry))
		entry := stored.(*cacheEntry)

		var own *response // set if this request is the first
		entry.fill.Do(func() { own = c.fill(key, entry, op, r) })
		if own != nil {
			return *own
		}
		if entry.response == nil {
			return op(r)
		}
		return *entry.response
	}
}

// fill runs op and returns its response. If the response fits, it also stays in the entry for cacheLifetime.
func (c *cache) fill(key cacheKey, entry *cacheEntry, op operation, r *request) *response {
	// The call is deferred, so that a panic cannot leave an empty entry in the cache forever.
	defer func() {
		if entry.response == nil {
			c.entries.Delete(key)
		}
	}()

	// Other requests wait for the result, so the read must go on if this client disconnects.
	r.Request = r.WithContext(context.WithoutCancel(r.Context()))
	resp := op(r)
	resp.cachedAt = time.Now()
	if resp.size() > maxCachedResponse {
		return &resp
	}

	size := int64(cacheEntryOverhead + len(key.uri) + resp.size())
	total := c.bytes.Add(size)
	if total > maxCacheBytes {
		c.bytes.Add(-size)
		return &resp
	}

	entry.response = &resp
	time.AfterFunc(cacheLifetime, func() {
		c.entries.Delete(key)
		c.bytes.Add(-size)
	})
	return &resp
}
