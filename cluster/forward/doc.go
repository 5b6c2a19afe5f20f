// Package forward carries requests from followers to the leader, so that clients may use any node.
//
// A follower keeps one stream to the leader. It sends batches of requests, numbered as client sessions
// number them (Raft thesis 6.3), and the leader puts them into its next log entry as they are:
//
//	follower                              leader
//	Client    batches                ->   Server   pending batches, for the proposer
//	          replies and events     <-            results of applied entries
//
// Every node applies the whole log and would find its replies there. A follower learns what is committed
// only with the next message of Raft, though, so the leader also sends the replies over the stream. The
// node uses the copy that arrives first.
//
// Nothing here has to be exactly-once. When a stream breaks or another node leads, the follower sends
// everything outstanding again, in order, and the state machine skips what it has applied (fsm.Session).
//
// The leader also notices here that a follower is gone. After a second of silence it declares the
// follower's process lost, and the waiters of that process keep their places only for a grace period.
//
// To add a message, define a frameKind. Older nodes close the stream on a kind that they do not know.
package forward
