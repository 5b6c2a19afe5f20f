package httpapi

import (
	"context"
	"sync"
	"time"

	"github.com/semserver/semserver/internal/acl"
)

const cacheLifetime = time.Second

// cache shares responses between requests with cached=true. In cluster mode every read goes through the Raft log.
// Without the cache, each open web console would add to the log's load. The zero cache is ready to use.
type cache struct {
	entries sync.Map // from cacheKey to *cacheEntry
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
	response response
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

		key := cacheKey{user: r.session.User(), uri: r.RequestURI}
		stored, _ := c.entries.LoadOrStore(key, new(cacheEntry))
		entry := stored.(*cacheEntry)
		entry.fill.Do(func() {
			// Start the entry's lifetime when the read has ended. The call is deferred, so that a panic cannot leave an
			// empty entry in the cache forever.
			defer time.AfterFunc(cacheLifetime, func() { c.entries.Delete(key) })

			// Other requests wait for the result, so the read must go on if this client disconnects.
			r.Request = r.WithContext(context.WithoutCancel(r.Context()))
			entry.response = op(r)
			entry.response.cachedAt = time.Now()
		})
		return entry.response
	}
}
