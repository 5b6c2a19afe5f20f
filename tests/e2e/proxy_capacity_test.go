package e2e

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// sharedUpstream checks that no request shares it with more than the capacity that its path names.
type sharedUpstream struct {
	t      *testing.T
	mu     sync.Mutex
	inside map[*http.Request]int // the capacity of each request
	peak   int
}

func (u *sharedUpstream) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	capacity, _ := strconv.Atoi(r.URL.Path[1:])
	u.mu.Lock()
	u.inside[r] = capacity
	u.peak = max(u.peak, len(u.inside))
	if lowest := slices.Min(slices.Collect(maps.Values(u.inside))); len(u.inside) > lowest {
		u.t.Errorf("%d requests share the upstream, but one has asked for %d", len(u.inside), lowest)
	}
	u.mu.Unlock()

	time.Sleep(100 * time.Millisecond)

	u.mu.Lock()
	delete(u.inside, r)
	u.mu.Unlock()
}

// takePeak returns the most requests that were inside at once since the last call.
func (u *sharedUpstream) takePeak() int {
	u.mu.Lock()
	defer u.mu.Unlock()
	peak := u.peak
	u.peak = 0
	return peak
}

func TestProxyCapacityChangesUnderLoad(t *testing.T) {
	t.Parallel()
	const callers = 48
	node := testserver.Start(t)
	shared := &sharedUpstream{t: t, inside: map[*http.Request]int{}}
	upstream := httptest.NewServer(shared)
	t.Cleanup(upstream.Close)

	urls := map[int]string{}
	for _, capacity := range []int{16, 32} {
		proxy := startReplica(t, node.Addr, upstream.URL, "--sem", "api", "--capacity", fmt.Sprint(capacity))
		urls[capacity] = fmt.Sprintf("%s/%d", proxy.url(), capacity)
	}

	// The callers with a number below moved use the proxy with 16.
	var moved, served atomic.Int64
	var wg sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer wg.Wait()
	defer stop()
	for i := range int64(callers) {
		wg.Go(func() {
			for ctx.Err() == nil {
				url := urls[32]
				if i < moved.Load() {
					url = urls[16]
				}
				response, err := http.Get(url)
				if err != nil {
					t.Error(err)
					return
				}
				response.Body.Close()
				if response.StatusCode != http.StatusOK {
					t.Errorf("%s: got %s", url, response.Status)
					return
				}
				served.Add(1)
			}
		})
	}

	for _, count := range []int64{0, callers / 2, callers, callers / 2, 0} {
		moved.Store(count)
		goal := served.Load() + 2*callers
		testutil.Until(t, "the callers are served", func() bool { return served.Load() >= goal })
		if count == 0 {
			shared.takePeak()
			testutil.Until(t, "the higher capacity applies", func() bool { return shared.takePeak() > 16 })
		}
	}
}
