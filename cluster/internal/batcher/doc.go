// Package batcher groups a node's requests into numbered batches (group commit), and keeps each batch until its replies
// are known. It knows nothing of Raft except that each leader has a term. It does no I/O and starts no goroutine.
//
// A call is a list of requests that are applied in one step (call.go). It takes these steps:
//
//	Add or Submit      puts it into the queue (callqueue.go)
//	Take or TakeEntry  cuts a batch from the queue (batch.go), and numbers it in the client session (session.go)
//	Complete           removes the batch from the session when its replies arrive
//	Call.Answer        passes the replies to the client, which is blocked in Wait
//
// On a follower, the forward.Client calls Take. On the leader, the proposer calls TakeEntry. The batcher decides when
// they get a batch:
//
//   - Batches that have to be resent leave at once.
//   - If nothing is in flight, a new batch leaves after the commit delay (package commitdelay).
//   - If one entry is in flight, a new batch leaves only if it is full.
//   - If two are in flight, the calls stay in the queue.
//
// One rule handles every failure. After Attach or Resend, all outstanding batches are sent again in order, and the state
// machine skips the duplicates (fsm.Session).
//
// AbandonOverdue fails the calls that have taken too long. The error says whether the call is certain never to be
// applied ([ErrNotApplied]) or may still be ([ErrUncertain]). Later copies of its batch carry no-ops in its place.
package batcher
