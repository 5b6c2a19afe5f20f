// Package timing has the durations on which the safety of Redis mode depends. The Lua library gets its durations
// from here too; see package script.
package timing

import "time"

// How soon a server hears from Redis.
const (
	// HealthCheck is the time between two health checks of a master that works.
	HealthCheck = time.Second
	// Retry is the pause after a failure, and the shortest time between two health checks.
	Retry = 100 * time.Millisecond
	// Reconnect is how long the servers may need to find that a master is back.
	Reconnect = 4 * Retry
)

// The gate.
const (
	// Silence is how long a master can go without a call while servers use it. After a longer time, it may have
	// restarted or been promoted.
	Silence = 2*HealthCheck + HealthCheck/2
	// RollCall is how long the servers wait for one that makes no progress. It then counts as dead.
	RollCall = 3 * HealthCheck
	// Takeover is how long a restore of one semaphore may rest before another version of the library starts it anew.
	Takeover = HealthCheck
	// RecentLoss is how long after a loss a call may be the repeat of one whose stored reply was lost.
	RecentLoss = 10 * time.Minute
)

// The messages between the servers.
const (
	// Share is the shortest time between two messages. A server that dies with Redis takes that much with it.
	Share = 50 * time.Millisecond
	// Beat is the longest time between two messages.
	Beat = time.Second
	// PeerSilence is how long a server counts as alive after its last message, or after a roll call was joined, while
	// Redis answers. A server that has listened for less may not know all others.
	PeerSilence = 3 * Beat
)

// How long an end is remembered.
const (
	// Tombstone is how long Redis remembers a deletion. It is short, because an application that uses each name only once
	// leaves many tombstones.
	Tombstone = time.Hour
	// MinEnded and MaxEnded bound how long a server remembers a semaphore that has nothing left to lose. Until then, no
	// snapshot brings its grants back. A Redis with default settings saves more often than MaxEnded while a server runs.
	MinEnded = 30 * time.Second
	MaxEnded = 10 * time.Minute
)
