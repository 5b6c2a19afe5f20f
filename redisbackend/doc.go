// Package redisbackend implements Redis mode. All state, including the wait queue, lives in the user's Redis, so
// any number of servers can share it. Package script implements the commands, and package conn talks to Redis.
//
// # The path of a request
//
// [Engine.Do] hands each request to the key worker of its semaphore (workers.go, worker.go). A worker has one
// function call in flight, and the requests that arrive meanwhile go into the next call (call.go). The calls of all
// workers travel in pipelines.
//
// # Lost replies
//
// Calls are numbered, and Redis keeps the last reply per server and semaphore. A worker repeats a call under the
// same number until it is answered. If that takes too long, the client gets UNCERTAIN, its request is left out of
// further attempts, and a grant that it may have received is revoked.
//
// # Waiting
//
// The call that frees a permit grants it to the first waiter. If that waiter belongs to another server, the grant
// goes into that server's outbox, and a PUBLISH tells it to call. Workers with waiters also call twice a second as
// a heartbeat. If Redis has evicted the server or lost writes, they queue their waiters again (wait.go).
// The ops that remove waiters and revoke grants have a queue of their own (cleanup.go).
//
// # Raw clients
//
// Raw clients are programs that use the List of permits and the ZSET of holders directly. rawclients.go keeps them
// from starving the queue, and reconciler.go restores the permits that they lose.
package redisbackend
