package metrics

import (
	"errors"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// searchPage is how many holders of an unordered listing one scrape reads.
const searchPage = 50

// oldestSearch finds the oldest grant of a semaphore.
//
// Holders are normally listed by token, so the first is the oldest. Redis mode does not sort a large listing, and
// reading all of it would burden Redis. Each scrape then reads one more page, and remembers the oldest grant so far for
// as long as that is held. The zero value starts a search.
type oldestSearch struct {
	unordered bool   // as the last page was
	cursor    uint64 // of the next page

	holder    string
	token     int64 // 0 if no grant is remembered
	grantedAt time.Time
}

// requests returns the requests for the next step: a Holders, and a Check if a grant is remembered.
func (s *oldestSearch) requests(key string) []semaphore.Request {
	if !s.unordered {
		return []semaphore.Request{semaphore.Holders{Key: key, Count: 1}}
	}
	page := semaphore.Holders{Key: key, Cursor: s.cursor, Count: searchPage}
	if s.token == 0 {
		return []semaphore.Request{page}
	}
	return []semaphore.Request{page, semaphore.Check{Key: key, Holder: s.holder, Token: s.token}}
}

// advance takes the replies to the requests, and returns the age of the oldest grant that is known.
func (s *oldestSearch) advance(replies []semaphore.Reply, now time.Time) (time.Duration, error) {
	for _, reply := range replies {
		if reply.Err != nil {
			return 0, reply.Err
		}
	}

	var oldest time.Duration
	stillHeld := len(replies) > 1 && replies[1].Value == semaphore.Number(1)
	if stillHeld {
		oldest = now.Sub(s.grantedAt)
	} else {
		s.token = 0
	}

	page := replies[0].Value.(*semaphore.HolderPage)
	s.unordered = page.Unordered
	s.cursor = 0
	if page.Unordered {
		s.cursor = page.Next
	}
	for _, row := range page.Rows {
		if row.Held > oldest {
			oldest = row.Held
			s.holder = row.Holder
			s.token = row.Token
			s.grantedAt = now.Add(-row.Held)
		}
	}
	return oldest, nil
}

// readOldestGrants sets oldestGrant in the samples. After an error, it is 0 in some of them.
func readOldestGrants(backend Reader, samples []sample) error {
	var requests []semaphore.Request
	counts := make([]int, len(samples)) // of each sample's requests
	for i, s := range samples {
		if s.info.Holders > 0 {
			own := s.series.search.requests(s.series.key)
			requests = append(requests, own...)
			counts[i] = len(own)
		}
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
