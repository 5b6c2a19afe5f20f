package semtest

import (
	"fmt"

	"github.com/semserver/semserver/semaphore"
)

// batchCases cover several requests in one call.
func batchCases() []testCase {
	return []testCase{
		{"BatchIsAnsweredInOrder", batchIsAnsweredInOrder},
		{"LargeBatchIsAnsweredInOrder", largeBatchIsAnsweredInOrder},
		{"LastOfABatchMayWait", lastOfABatchMayWait},
		{"AnyAsyncRequestOfABatchMayWait", anyAsyncRequestOfABatchMayWait},
		{"BatchEndsItsOwnWaits", batchEndsItsOwnWaits},
		{"BatchSpansSemaphores", batchSpansSemaphores},
		{"ListingsWorkAnywhereInABatch", listingsWorkAnywhereInABatch},
		{"BackendRetainsNeitherSlice", backendRetainsNeitherSlice},
	}
}

func batchIsAnsweredInOrder(s *sem) {
	replies := s.backend.Do([]semaphore.Request{
		semaphore.Release{Key: s.key, Holder: "a"},
		s.request(semaphore.Acquire{Holder: "a"}),
		semaphore.Create{Key: s.key, Capacity: 1},
		s.request(semaphore.Acquire{Holder: "a"}),
		s.request(semaphore.Acquire{Holder: "b"}),
		semaphore.Create{Key: s.key, Capacity: 2},
		semaphore.Release{Key: s.key, Holder: "a"},
		s.request(semaphore.Acquire{Holder: "b"}),
		semaphore.Inspect{Key: s.key},
	})
	equal(s, "replies", len(replies), 9)
	equal(s, "release of an unknown semaphore", replies[0].Value, any(semaphore.Number(0)))
	s.wantCode(semaphore.CodeNoSem, replies[1])
	equal(s, "create", replies[2], semaphore.Reply{})
	a := s.wantGrant(replies[3], s.request(semaphore.Acquire{Holder: "a"}))
	equal(s, "acquire when full", replies[4], semaphore.Reply{WaitReason: semaphore.WaitCapacity})
	s.wantCode(semaphore.CodeConflict, replies[5]) // and undoes nothing before it
	equal(s, "release", replies[6].Value, any(semaphore.Number(1)))
	s.wantLargerToken(a, s.wantGrant(replies[7], s.request(semaphore.Acquire{Holder: "b"})))
	i, ok := replies[8].Value.(*semaphore.Info)
	if !ok {
		s.Fatalf("inspect got %v, %v, want an Info", replies[8].Value, replies[8].Err)
	}
	equal(s, "in use", i.InUse, 1)
	equal(s, "capacity", i.Capacity, 1)
}

func largeBatchIsAnsweredInOrder(s *sem) {
	s.create(1)
	const pairs = 600
	var batch []semaphore.Request
	for i := range pairs {
		batch = append(batch, s.request(semaphore.Acquire{Holder: fmt.Sprint(i)}), semaphore.Release{Key: s.key, Holder: fmt.Sprint(i)})
	}
	replies := s.backend.Do(batch)
	equal(s, "replies", len(replies), 2*pairs)
	for i := range pairs {
		s.wantGrant(replies[2*i], batch[2*i].(semaphore.Acquire))
		equal(s, "release", replies[2*i+1].Value, any(semaphore.Number(1)))
	}
	s.wantUsage(0, 1, 0)
}

func lastOfABatchMayWait(s *sem) {
	s.create(1)
	a, b := s.request(semaphore.Acquire{Holder: "a"}), s.request(semaphore.Acquire{Holder: "b", Wait: long})
	replies := s.backend.Do([]semaphore.Request{a, b})
	equal(s, "replies", len(replies), 2)
	s.wantGrant(replies[0], a)
	w := s.wantQueued(replies[1], b)
	s.wantUsage(1, 0, 1)
	equal(s, "release", s.release("a"), 1)
	w.granted()
}

func (s *sem) asyncRequest(holder string) semaphore.Acquire {
	return s.request(semaphore.Acquire{Holder: holder, Wait: long, Async: true})
}

func anyAsyncRequestOfABatchMayWait(s *sem) {
	s.create(2)
	var batch []semaphore.Request
	for i := range 20 {
		batch = append(batch, s.asyncRequest(fmt.Sprint(i)))
	}
	replies := s.backend.Do(append(batch, semaphore.Position{Key: s.key, Holder: "19"}))
	equal(s, "position of the last", replies[20].Value, any(semaphore.Number(18)))

	var queue []*waiter
	for i, request := range batch[2:] {
		queue = append(queue, s.wantQueued(replies[2+i], request.(semaphore.Acquire)))
	}
	for i, w := range queue {
		wantNoReplies(queue[i:])
		equal(s, "release", s.release(fmt.Sprint(i)), 1)
		w.granted()
	}
}

func batchEndsItsOwnWaits(s *sem) {
	s.create(1)
	s.grant(semaphore.Acquire{Holder: "a"})
	canceled := s.asyncRequest("canceled")
	retried := s.asyncRequest("retried")
	replies := s.backend.Do([]semaphore.Request{
		canceled,
		retried,
		semaphore.Cancel{Key: s.key, Holder: "canceled"},
		retried,
		semaphore.Release{Key: s.key, Holder: "a"},
	})
	s.wantQueued(replies[0], canceled).wantNoPermit()
	s.wantQueued(replies[1], retried).wantRejected(semaphore.CodeSuperseded)
	s.wantQueued(replies[3], retried).granted()
	s.wantUsage(1, 0, 0)
}

func batchSpansSemaphores(s *sem) {
	other := s.sibling("other")
	replies := s.backend.Do([]semaphore.Request{
		semaphore.Create{Key: s.key, Capacity: 1},
		semaphore.Create{Key: other.key, Capacity: 2},
		s.request(semaphore.Acquire{Holder: "a"}),
		other.request(semaphore.Acquire{Holder: "a", Permits: 2}),
	})
	equal(s, "replies", len(replies), 4)
	s.wantGrant(replies[2], s.request(semaphore.Acquire{Holder: "a"}))
	other.wantGrant(replies[3], other.request(semaphore.Acquire{Holder: "a", Permits: 2}))
	s.wantUsage(1, 0, 0)
	other.wantUsage(2, 0, 0)
}

func listingsWorkAnywhereInABatch(s *sem) {
	other := s.sibling("other")
	held := func(key string) semaphore.Request { return semaphore.Holders{Key: key, Count: semaphore.MaxCount} }
	replies := s.backend.Do([]semaphore.Request{
		semaphore.Create{Key: s.key, Capacity: 1},
		semaphore.Create{Key: other.key, Capacity: 1},
		held(s.key),
		s.request(semaphore.Acquire{Holder: "a"}),
		held(s.key),
		semaphore.Waiters{Key: s.key, Count: 1},
		other.request(semaphore.Acquire{Holder: "b"}),
		semaphore.Scan{Count: semaphore.MaxCount},
		held(other.key),
		semaphore.Release{Key: s.key, Holder: "a"},
		held(s.key),
	})
	equal(s, "replies", len(replies), 11)
	for i, want := range map[int]string{2: "", 4: "a", 8: "b", 10: ""} {
		page, ok := replies[i].Value.(*semaphore.HolderPage)
		if !ok {
			s.Fatalf("reply %d: got %v, %v, want holders", i, replies[i].Value, replies[i].Err)
		}
		got := ""
		for _, row := range page.Rows {
			got += row.Holder
		}
		equal(s, fmt.Sprintf("holders in reply %d", i), got, want)
	}
	if page, ok := replies[5].Value.(*semaphore.WaiterPage); !ok || len(page.Rows) != 0 {
		s.Fatalf("reply 5: got %v, %v, want no waiters", replies[5].Value, replies[5].Err)
	}
	if _, ok := replies[7].Value.(*semaphore.KeyPage); !ok { // a first page may be empty
		s.Fatalf("reply 7: got %v, %v, want keys", replies[7].Value, replies[7].Err)
	}
}

func backendRetainsNeitherSlice(s *sem) {
	s.create(1)
	a, b := s.request(semaphore.Acquire{Holder: "a"}), s.request(semaphore.Acquire{Holder: "b", Wait: long})
	batch := []semaphore.Request{a, b}
	replies := s.backend.Do(batch)
	w := s.wantQueued(replies[1], b)
	clear(batch)
	clear(replies)
	equal(s, "release", s.release("a"), 1)
	w.granted()
	s.wantUsage(1, 0, 0)
}
