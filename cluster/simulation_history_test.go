package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// maxClockDrift is the maximum rate error of a node's clock.
const maxClockDrift = 0.01

// history records the clients' observations. Times come from the synctest clock, which does not drift.
type history struct {
	mu     sync.Mutex
	grants []*observed
	places []*queuedWait
	faults []string // violations detected during the run
}

// observed is a grant as its client saw it.
type observed struct {
	key, holder    string
	token          int64
	slots          []semaphore.Range
	replayed       bool
	asked, replied time.Duration // when the request was sent and the reply arrived
	validUntil     time.Duration // until when it is certainly live: released, or its lease may have ended
}

// queuedWait is a wait that is known to have been queued.
type queuedWait struct {
	key           string
	asked, queued time.Duration // when its request was made, when it was known to be queued
	token         int64         // of the resulting grant, or 0
}

func (h *history) fault(format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.faults = append(h.faults, fmt.Sprintf(format, args...))
}

func (h *history) granted(o *observed) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.grants = append(h.grants, o)
}

func (h *history) waited(p *queuedWait) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.places = append(h.places, p)
}

// check returns all violations of the guarantees.
func (h *history) check(capacity map[string]int64) []string {
	faults := slices.Clone(h.faults)
	byKey := make(map[string][]*observed)
	for _, o := range h.grants {
		byKey[o.key] = append(byKey[o.key], o)
	}
	for key, grants := range byKey {
		faults = append(faults, overlaps(key, grants, capacity[key])...)
	}
	faults = append(faults, tokens(h.grants)...)
	return append(faults, order(h.places)...)
}

// overlaps checks slots and capacity at the time of each grant.
func overlaps(key string, grants []*observed, capacity int64) (faults []string) {
	for _, at := range grants {
		taken := make(map[int64]string)
		for _, o := range grants {
			if o.replied > at.replied || o.validUntil <= at.replied {
				continue
			}
			for _, r := range o.slots {
				for slot := r.First; slot <= r.Last; slot++ {
					if other, twice := taken[slot]; twice && other != o.holder {
						faults = append(faults, fmt.Sprintf("%s: at %v, %s and %s are in slot %d", key, at.replied, other, o.holder, slot))
					}
					taken[slot] = o.holder
				}
			}
		}
		if int64(len(taken)) > capacity {
			faults = append(faults, fmt.Sprintf("%s: at %v, %d permits are held, of %d", key, at.replied, len(taken), capacity))
		}
	}
	return faults
}

// tokens checks that tokens are unique and increase in real-time order.
func tokens(grants []*observed) (faults []string) {
	holders := make(map[int64]string)
	for _, o := range grants {
		if other, twice := holders[o.token]; twice && other != o.key+o.holder {
			faults = append(faults, fmt.Sprintf("token %d was given to %s and to %s", o.token, other, o.key+o.holder))
		}
		holders[o.token] = o.key + o.holder
	}
	byReply := slices.SortedFunc(slices.Values(grants), func(a, b *observed) int { return cmp.Compare(a.replied, b.replied) })
	byAsked := slices.SortedFunc(slices.Values(grants), func(a, b *observed) int { return cmp.Compare(a.asked, b.asked) })
	highest := &observed{}
	for _, o := range byAsked {
		for len(byReply) > 0 && byReply[0].replied < o.asked {
			if byReply[0].token > highest.token {
				highest = byReply[0]
			}
			byReply = byReply[1:]
		}
		if !o.replayed && o.token <= highest.token {
			faults = append(faults, fmt.Sprintf("%s asked at %v and got token %d, after %d was returned at %v", o.holder, o.asked, o.token, highest.token, highest.replied))
		}
	}
	return faults
}

// order checks that a queued waiter is granted before any later request.
func order(places []*queuedWait) (faults []string) {
	for _, a := range places {
		for _, b := range places {
			if a.key == b.key && a.token > 0 && b.token > 0 && a.queued < b.asked && a.token > b.token {
				faults = append(faults, fmt.Sprintf("%s: a waiter queued at %v got token %d, a request sent at %v got %d", a.key, a.queued, a.token, b.asked, b.token))
			}
		}
	}
	return faults
}
