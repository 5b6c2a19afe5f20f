package fsm

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/semserver/semserver/semaphore"
)

const (
	someWall = 1_800_000_000_000_000 // in the year 2027
	oneDay   = int64(24 * time.Hour / time.Microsecond)
)

// newNodeAt returns a node whose wall clock shows the given time.
func newNodeAt(t testing.TB, wall int64) *node {
	n := newNode(t)
	n.wall = wall
	return n
}

// drawToken returns the token of a grant from a semaphore that exists only for that grant.
func (n *node) drawToken() int64 {
	n.t.Helper()
	replies := n.at(0, semaphore.Create{Key: "k", Capacity: 1}, acquire("h", 1, 0, 0), semaphore.Delete{Key: "k", Force: true})
	return n.one(replies[1:2]).(*semaphore.Grant).Token
}

// restoreBackup restores a backup. The ID must be new.
func (n *node) restoreBackup(file []byte, id string) {
	n.t.Helper()
	last := n.begin(0, requestsOf(n.t, file, id, true))
	if got := n.one(n.at(0, last)); got != semaphore.Number(1) {
		n.t.Fatalf("got %v for the last chunk, want 1", got)
	}
}

// survivor returns the state that a recovery starts from if it has only the given log.
func survivor(t testing.TB, log [][]byte, wall int64) *node {
	n := newNodeAt(t, wall)
	for _, entry := range log {
		n.apply(entry)
	}
	n.s.SkipLostTokens(wall)
	return n
}

func TestTokensAheadOfTheClockRiseThroughRestoresAndRecoveries(t *testing.T) {
	const lead = 1000 * oneDay // the clock never catches up
	rapid.Check(t, func(rt *rapid.T) {
		n := newNodeAt(t, someWall)
		if rapid.Bool().Draw(rt, "by MINTOKEN") {
			n.at(0, semaphore.Create{Key: "raised", Capacity: 1, MinToken: someWall + lead})
		} else {
			n.wall += lead
			n.drawToken()
			n.wall -= lead
			n.at(0, Noop{})
		}
		highest := n.s.lastToken
		backups := [][]byte{backupOf(rt, n.s)}
		first := n
		logs := [][][]byte{first.log} // what the survivors of the first cluster have

		for step := range rapid.IntRange(1, 20).Draw(rt, "steps") {
			n.wall += rapid.Int64Range(1, oneDay).Draw(rt, "microseconds")
			switch rapid.SampledFrom([]string{"back up", "restore", "restore elsewhere", "recover"}).Draw(rt, "step") {
			case "back up":
				backups = append(backups, backupOf(rt, n.s))
				if n == first {
					logs = append(logs, n.log)
				}
			case "restore":
				n.restoreBackup(rapid.SampledFrom(backups).Draw(rt, "backup"), fmt.Sprint(step))
			case "restore elsewhere":
				n = newNodeAt(t, n.wall)
				n.restoreBackup(rapid.SampledFrom(backups).Draw(rt, "backup"), fmt.Sprint(step))
			case "recover":
				n = survivor(t, rapid.SampledFrom(logs).Draw(rt, "log"), n.wall)
			}

			for range rapid.IntRange(0, 3).Draw(rt, "grants") {
				n.wall++ // the fastest that a cluster may be
				token := n.drawToken()
				if token <= highest {
					rt.Fatalf("got token %d after %d", token, highest)
				}
				if token > n.wall+lead {
					rt.Fatalf("the lead has grown from %d to %d", lead, token-n.wall)
				}
				highest = token
			}
		}
	})
}

func TestClockCatchesUpWithTheTokens(t *testing.T) {
	n := newNodeAt(t, someWall)
	n.at(0, semaphore.Create{Key: "raised", Capacity: 1, MinToken: someWall + oneDay})
	n.wall += 2 * oneDay
	if got := n.drawToken(); got != n.wall {
		t.Errorf("got token %d, want the clock, %d", got, n.wall)
	}

	restored := newNodeAt(t, n.wall+oneDay)
	restored.restoreBackup(backupOf(t, n.s), "id")
	restored.wall++
	if got := restored.drawToken(); got != restored.wall {
		t.Errorf("got token %d after a restore, want the clock, %d", got, restored.wall)
	}
}

// Each round has a leader whose clock shows 1970, which adds more than 50 years to the lead.
func TestWrongClocksCannotUseUpTheTokens(t *testing.T) {
	n := newNodeAt(t, someWall)
	n.at(0, semaphore.Create{Key: "raised", Capacity: 1, MinToken: semaphore.MaxMinToken})
	for range 5 {
		n.wall = 1
		n.drawToken()
		file := backupOf(t, n.s)
		n = newNodeAt(t, someWall)
		n.restoreBackup(file, "id")
	}
	if got := n.drawToken(); got > maxRestoredToken {
		t.Errorf("got token %d, want at most %d", got, int64(maxRestoredToken))
	}
}

func TestBrokenWallClockAddsNoLead(t *testing.T) {
	n := newNodeAt(t, someWall)
	n.drawToken()
	n.wall = maxWall + 1
	n.drawToken()

	recovered := survivor(t, n.log, someWall+oneDay)
	recovered.wall++
	if got := recovered.drawToken(); got != recovered.wall {
		t.Errorf("got token %d, want the clock, %d", got, recovered.wall)
	}
}
