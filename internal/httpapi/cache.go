package httpapi

import (
	"context"
	"sync"
	"time"

	"github.com/semserver/semserver/internal/acl"
)

const cacheLifetime = time.Second

// cache shares responses between requests with cached=true. In cluster mode every read goes through the Raft
// log, so the load must not grow with the number of open consoles. The zero cache is ready to use.
type cache struct {
	entries sync.Map // from cacheKey to func() response
}

// cacheKey includes the user, because responses depend on permissions. A reload creates new users, and so
// invalidates the cache.
type cacheKey struct {
	user *acl.User
	uri  string
}

func (c *cache) wrap(op operation) operation {
	return func(r *request) (any, error) {
		switch cached, err := r.flag("cached"); {
		case err != nil:
			return nil, err
		case !cached:
			return op(r)
		}
		key := cacheKey{r.session.User(), r.RequestURI}
		load, _ := c.entries.LoadOrStore(key, sync.OnceValue(func() response {
			defer time.AfterFunc(cacheLifetime, func() { c.entries.Delete(key) })
			r.Request = r.WithContext(context.WithoutCancel(r.Context())) // other requests wait for the result
			result := newResponse(op(r))
			result.cachedAt = time.Now()
			return result
		}))
		return load.(func() response)(), nil
	}
}
