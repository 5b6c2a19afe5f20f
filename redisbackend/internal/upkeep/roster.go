package upkeep

import (
	"maps"
	"slices"
	"time"

	"github.com/semserver/semserver/redisbackend/internal/timing"
)

// A roster has the servers that this one has heard lately. Its clock runs only while Redis answers, so it outlasts an
// outage. The zero value is empty.
type roster struct {
	clock time.Duration
	peers map[string]*peer

	// echoUntil is how long the last message from this server itself counts. Without one, it may miss the others too.
	echoUntil time.Duration
	// echoSince is when those messages began, or began again.
	echoSince time.Duration

	// hasJoined makes the next advance give each peer its full time again. A roll call would otherwise not wait for one
	// that was cut off shortly before, although only that one knows its last grants.
	hasJoined bool
}

type peer struct {
	heardAt  time.Duration // or when this server has joined a roll call since
	number   uint64        // of its last message
	answered uint64        // the last question of this server that it has answered
}

// advance moves the clock, after Redis has answered a message that followed the previous one by elapsed. It reports
// whether messages may be missing, because a server has fallen silent or this one does not hear itself.
func (r *roster) advance(elapsed time.Duration) (hasGap bool) {
	r.clock += min(elapsed, timing.Beat)
	if r.hasJoined {
		r.hasJoined = false
		for _, p := range r.peers {
			p.heardAt = r.clock
		}
	}

	known := len(r.peers)
	maps.DeleteFunc(r.peers, func(_ string, p *peer) bool { return r.clock-p.heardAt > timing.PeerSilence })
	return len(r.peers) < known || r.clock > max(r.echoUntil, timing.PeerSilence)
}

func (r *roster) hearItself() {
	if !r.hearsItself() {
		r.echoSince = r.clock
	}
	r.echoUntil = r.clock + timing.PeerSilence
}

func (r *roster) hearsItself() bool { return r.clock < r.echoUntil }

// hear records a message from another server. It reports whether that server is new, and whether messages are missing.
func (r *roster) hear(id string, number, answered uint64) (isNew, hasGap bool) {
	p := r.peers[id]
	isNew = p == nil
	if isNew {
		if r.peers == nil {
			r.peers = map[string]*peer{}
		}
		p = new(peer)
		r.peers[id] = p
	}
	hasGap = number != p.number+1
	p.number = number
	p.heardAt = r.clock
	p.answered = max(p.answered, answered)
	return isNew, hasGap
}

// isComplete reports whether this server has listened for as long as a live one can be silent. Until then, it may lack
// the only one that knows of a grant.
func (r *roster) isComplete() bool {
	return r.hearsItself() && r.clock-r.echoSince >= timing.PeerSilence
}

// isAlone reports whether there seems to be no other server. A mistake costs that one a walk.
func (r *roster) isAlone() bool { return len(r.peers) == 0 && r.clock >= timing.Beat }

func (r *roster) ids() []string { return slices.Collect(maps.Keys(r.peers)) }

// allHaveAnswered reports whether each live server has answered this question, or a later one.
func (r *roster) allHaveAnswered(question uint64) bool {
	for _, p := range r.peers {
		if p.answered < question {
			return false
		}
	}
	return r.isComplete()
}
