package fsm

import "github.com/semserver/semserver/semaphore"

// A restore and a recovery continue from an old state. The cluster may have issued tokens since, and later tokens must
// exceed those. Usually the wall clock sees to that, because tokens follow it. But a MINTOKEN, or a clock that was
// set back, leaves the counter ahead of the clock, and it then rises by one for each token.
//
// A cluster issues less than one token per microsecond, so the counter cannot gain on the clock. No lost token
// therefore exceeds the clock plus the lead that the old state knows of, and the counter skips to that sum.
//
// The lead is not added to the clock while the cluster runs. The clock could then never catch up, and each change to a
// leader with a slower clock would add to the lead.

// maxSkippedToken limits the skip, because a wrong clock can cause any lead. It is 35 years above the highest MINTOKEN,
// and as far below maxRestoredToken.
const maxSkippedToken = semaphore.MaxMinToken + 1<<50

// LastToken returns the highest token or MINTOKEN of any semaphore. All later tokens exceed it.
func (s *State) LastToken() int64 { return s.lastToken }

// measureTokenLead updates tokenLead at the end of an entry.
func (s *State) measureTokenLead() {
	if s.wall == 0 {
		return // the leader's clock is broken
	}
	if s.lastToken <= s.wall {
		s.tokenLead = 0
		return
	}

	// Keep the greatest lead, although the clock is closing in. All backups of this period then skip to the same token,
	// so it does not matter in which order they are restored.
	s.tokenLead = max(s.tokenLead, s.lastToken-s.wall)
}

// SkipLostTokens makes later tokens exceed those of the entries that a recovery has lost. wall is the wall clock in Unix
// microseconds. This change is not in the log, so call it only on the state from which all nodes of the new cluster start.
func (s *State) SkipLostTokens(wall int64) { s.skipTokens(plausibleWall(wall), s.tokenLead) }

// skipTokens raises the counter to what a cluster with the given lead can have reached by now.
func (s *State) skipTokens(wall, lead int64) {
	reached := min(addSaturating(wall, lead), maxSkippedToken)
	s.lastToken = max(s.lastToken, reached)
}
