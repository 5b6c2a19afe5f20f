// Package mirror keeps a server's copies of the semaphores, from which it can restore what Redis loses. Journals and
// losses go in, and the steps of a restore come out. It does no I/O and has no clock, so its tests need no Redis.
//
// A copy (copy.go) is built from journals: those of the server's own calls, those that other servers share, and those of
// reading Redis. They can come late, twice or never. So a copy keeps the latest news of each slot, and a horizon: the
// last time at which it knew all grants. It claims that a grant has ended only if it has seen the end, or the horizon
// covers the grant.
//
// A [Mirror] has the copies. It marks those that Redis may have lost, which holds back their calls, and plans their
// restore (loss.go). It forgets a semaphore some time after it has nothing left to lose (mirror.go).
//
// An [Outbox] sums up the server's journals for the other servers (outbox.go).
package mirror
