// Package semaphore defines semserver's requests, replies, errors and limits, and the [Backend] interface that
// cluster mode and Redis mode implement. It imports only the standard library.
//
// The terms used throughout the project:
//
//   - A semaphore has a key and a capacity, the number of permits that can be held at once.
//   - A holder is the ID under which permits are held. It identifies one attempt, not a machine.
//   - An owner is an optional ID of the process that uses a holder ID. It keeps two processes from sharing a grant.
//   - A [Grant] is a successful acquire. It lasts until it is released or its lease expires.
//   - A token is a fencing token. It increases with every grant, so a resource can reject a stale holder.
//   - A slot is the number of a permit, from 0 to capacity-1.
//   - A waiter is a request in a wait queue. Its position is its rank in the queue of its group, starting at 1.
//   - A holder is absent if its client hung up while it waited. It keeps its position for [HangUpGrace].
//   - A group is one tenant of a semaphore. Each group has its own queue, and gets a fair share of the permits.
//
// Requests are plain values, such as [Acquire] and [Release]. The server validates their arguments, so a
// backend checks only what depends on the semaphore's state. A backend takes a batch of requests at once, so a
// pipeline of commands costs one round trip.
package semaphore
