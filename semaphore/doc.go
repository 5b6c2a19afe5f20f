// Package semaphore defines semserver's requests, replies, errors and limits, and the [Backend] interface that
// cluster mode and Redis mode implement. It imports only the standard library.
//
// The terms used throughout the project:
//
//   - A semaphore has a key and a capacity, the number of permits that can be held at once.
//   - A holder is the ID under which permits are held. A client uses a new one for each job, and the same one when
//     it retries. The server generates one if the client sends none.
//   - An owner is an optional ID of the process that uses a holder ID. It keeps two processes from sharing a grant.
//   - A [Grant] is a successful acquire. It lasts until it is released or its lease expires.
//   - A token is a fencing token. It increases with every grant, so a resource can reject a stale holder.
//   - A grant is replayed if its holder acquires again. The reply is the existing grant, which makes retries safe.
//   - A grant is revoked if it never reached its client. Its permits become free without waiting for the lease.
//   - A slot is the number of a permit, from 0 to capacity-1.
//   - A waiter is a request in a wait queue. Its position is its rank in the queue of its group, starting at 1.
//   - A holder is absent if its client hung up while it waited. It keeps its position for [HangUpGrace].
//   - A group is one tenant of a semaphore. Each group has its own queue, and gets a fair share of the permits.
//   - A semaphore is implicit if an [Acquire] created it. It is deleted when it has been unused for
//     Limits.DefaultIdle, unless a [Create], [Resize] or [SetGroup] confirms it first. Cluster mode shortens that
//     time for new semaphores while the cluster has very many semaphores; see [CrowdedIdle].
//   - A revision identifies the latest change of a semaphore's settings. A change can name the one that it expects.
//   - A [Template] holds the operator's settings for an implicit semaphore. The server chooses it by the key.
//
// Words in capitals, such as WAIT and FRESH, are options of the SEM commands (docs/reference/commands.md).
//
// Requests are plain values, such as [Acquire] and [Release]. The server validates their arguments, so a
// backend checks only what depends on the semaphore's state. A backend takes a batch of requests at once, so a
// pipeline of commands costs one round trip.
//
// Unstable: the Go API of this package may change in any release.
package semaphore
