package redisold

import "github.com/semserver/semserver/semaphore"

// arrange puts requests that share a call in an order in which many of them can be dealt with together:
// acquires behind all others. Nobody can tell: who asks for something else goes before acquires only
// where these came over other connections at the same time, for other holders. Acquires keep their order.
func arrange(items []*item) []*item {
	var acquires, others int
	for _, it := range items {
		if it.doubtful || it.errand == nil {
			return items
		}
		if _, ok := it.request.(semaphore.Acquire); ok {
			acquires++
		} else if acquires > 0 {
			others++
		}
	}
	if others == 0 {
		return items
	}
	arranged, behind := make([]*item, 0, len(items)), make([]*item, 0, acquires+others)
	errands, holders := make(map[*errand]bool, acquires), make(map[string]bool, acquires)
	for _, it := range items {
		_, isAcquire := it.request.(semaphore.Acquire)
		if !isAcquire && !errands[it.errand] && !holders[it.holder()] {
			arranged = append(arranged, it)
			continue
		}
		behind = append(behind, it)
		errands[it.errand], holders[it.holder()] = true, true
	}
	return append(arranged, behind...)
}
