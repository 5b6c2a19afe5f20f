// Package script is the part of Redis mode that runs inside Redis: a Lua function library, the encoding of its
// calls and replies, and the key layout. It does no I/O.
//
// # Keys
//
// The keys of a semaphore start with the prefix and its name, such as "sem:api:".
//
//	permits       List    one element per free permit (shared with raw clients)
//	holders       ZSET    one member per held permit, by the time it becomes free (shared with raw clients)
//	queue         ZSET    waiting holders, by position
//	meta          Hash    settings and counters; heartbeat and outbox of each server with waiters
//	grants        Hash    holder -> token, slots and lease
//	slots         ZSET    free slots below the highest one in use
//	leases        ZSET    holders by the end of their lease, only with QUARANTINE
//	waiters       Hash    holder -> its request
//	parked        ZSET    disconnected waiters, by the time they lose their position
//	reserved      List    free permits that a server has taken from the public List for the queue
//	reply:SERVER  String  number and reply of that server's last call; expires soon
//
// # A call
//
// Start reading at main.lua. A call loads the semaphore, expires what is due, delivers the caller's outbox,
// executes a batch of operations, and stores the changes. It uses only Redis's clock. It stops when its work budget
// is spent, and the server sends the remaining operations again.
//
// To add a command, define a function in the Lua table ops, encode its arguments in call.go, and decode its result
// in reply.go. List any new Redis command in acl.lua.
package script
