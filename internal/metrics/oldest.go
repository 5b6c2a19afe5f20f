package metrics

import (
	"errors"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// searchPage is how many holders of an unordered listing one scrape reads.
const searchPage = 200

// oldestSearch finds the oldest grant of a semaphore. It leaves out raw clients' holders, whose age nobody records.
//
// Holders are normally listed by token, so the first is the oldest. Redis mode does not sort a large listing, and
// reading all of it at once would burden Redis. Each scrape then reads one more page of a pass over all holders, and
// remembers the oldest grant so far. The age is unknown until a pass proves that no other grant is older. The zero value
// starts a search.
type oldestSearch struct {
	unordered bool   // as the last page was
	cursor    uint64 // of the next page

	// The candidate is the oldest grant that the search has seen and remembers.
	holder    string
	token     int64 // 0 if there is no candidate
	grantedAt time.Time
	proven    bool // no grant is older, which stays true for as long as the candidate is held

	// Invariant: a grant that the current pass has missed or forgotten was made at this time or later.
	blindFrom time.Time
}

// requests returns the requests for the next step: a Check if there is a candidate, and a Holders unless it is proven.
func (s *oldestSearch) requests(key string) []semaphore.Request {
	if !s.unordered {
		return []semaphore.Request{semaphore.Holders{Key: key, Count: 1}}
	}

	var requests []semaphore.Request
	if s.token != 0 {
		requests = append(requests, semaphore.Check{Key: key, Holder: s.holder, Token: s.token})
	}
	if !s.proven {
		requests = append(requests, semaphore.Holders{Key: key, Cursor: s.cursor, Count: searchPage})
	}
	return requests
}

// advance takes the replies to the requests, and returns the age of the oldest grant, or semaphore.UnknownAge.
func (s *oldestSearch) advance(replies []semaphore.Reply, now time.Time) (time.Duration, error) {
	var page *semaphore.HolderPage
	stillHeld := false
	for _, reply := range replies {
		if reply.Err != nil {
			return semaphore.UnknownAge, reply.Err
		}
		switch value := reply.Value.(type) {
		case *semaphore.HolderPage:
			page = value
		case semaphore.Number:
			stillHeld = value == 1
		}
	}

	if s.cursor == 0 {
		s.blindFrom = now // a pass can miss the grants that are made while it runs
	}
	if !stillHeld {
		s.dropCandidate()
	}
	if page != nil {
		s.read(page, now)
	}

	allReleased := page != nil && !page.Unordered && page.Next == 0 && len(page.Rows) == 0 // since the Inspect
	switch {
	case allReleased:
		return 0, nil
	case s.proven:
		return now.Sub(s.grantedAt), nil
	default:
		return semaphore.UnknownAge, nil
	}
}

func (s *oldestSearch) dropCandidate() {
	// The current pass has passed over younger grants in its favor.
	if s.token != 0 && s.cursor != 0 && s.grantedAt.Before(s.blindFrom) {
		s.blindFrom = s.grantedAt
	}
	s.token = 0
	s.proven = false
}

// read continues the pass with a page.
func (s *oldestSearch) read(page *semaphore.HolderPage, now time.Time) {
	for _, row := range page.Rows {
		grantedAt := now.Add(-row.Held)
		isOldest := s.token == 0 || grantedAt.Before(s.grantedAt)
		if row.Token != 0 && isOldest {
			s.holder = row.Holder
			s.token = row.Token
			s.grantedAt = grantedAt
		}
	}

	s.unordered = page.Unordered
	s.cursor = 0
	if page.Unordered {
		s.cursor = page.Next
	}
	s.proven = s.cursor == 0 && s.token != 0 && !s.grantedAt.After(s.blindFrom)
}

// readOldestGrants sets oldestGrant in the samples. After an error, it is unknown in some of them.
func readOldestGrants(backend Reader, samples []sample) error {
	var requests []semaphore.Request
	counts := make([]int, len(samples)) // of each sample's requests
	for i, s := range samples {
		if s.info.Holders == 0 {
			s.series.search = oldestSearch{}
			continue
		}

		samples[i].oldestGrant = semaphore.UnknownAge
		own := s.series.search.requests(s.series.key)
		requests = append(requests, own...)
		counts[i] = len(own)
	}

	replies := doInBatches(backend, requests)
	now := time.Now()
	for i, count := range counts {
		if count == 0 {
			continue
		}
		oldest, err := samples[i].series.search.advance(replies[:count], now)
		replies = replies[count:]

		deleted := errors.Is(err, semaphore.ErrNoSemaphore) // since the Inspect
		if err != nil && !deleted {
			return err
		}
		samples[i].oldestGrant = oldest
	}
	return nil
}
