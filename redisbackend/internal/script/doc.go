// Package script is the part of Redis mode that runs inside Redis: a Lua function library, the encoding of its
// calls (call.go) and replies (reply.go), and the names of its keys (layout.go). It does no I/O.
//
// # Terms
//
//	server      a semserver process, never Redis
//	call        one FCALL, with a batch of operations on one semaphore; the caller is the server that sent it
//	run         consecutive operations of a batch that have the same arguments, but different holders
//	grant       the permits of one holder, with their lease, fencing token and slots
//	slot        the number of a granted permit, from 0 up; unrelated to the hash slots of Redis Cluster
//	member      a holder's ID as it is stored in the ZSETs
//	record      the packed form of a grant, a waiter or a server, stored as the value of a Hash field
//	ticket      the unique number of one acquire request; a client's retry gets a new one
//	arrival     when a waiter came, as a number that is unique within the semaphore
//	sort key    a waiter's arrival minus its priority, which orders the queue
//	throttle    the pause, the rate and the budget of a semaphore
//	revoke      to undo a grant that no client has seen
//	event       the end of a wait, reported to the waiter's server
//	raw client  a program that uses the List of permits and the ZSET of holders directly; see docs/guides/raw-clients.md
//	audit       the consistency checks that a call runs if the last ones are a second old
//	admitted    a call that its server allows to do a lot of work; see work.lua
//	defer       to leave an operation, and all after it, for a later call
//	stamp       the time of a call in microseconds, made unique; it orders all calls on one master
//	watermark   a key with the stamp of a server's last call; it goes back if Redis loses writes
//	gate        what refuses all calls during a roll call; see gate.lua
//	sweep       the search for the records of grants that raw clients have removed; see repair.lua
//	journal     the part of a reply that says what the call has stored; see journal.go
//	restore     the merge of a server's copy into a Redis that has lost data; see restore.lua
//
// # Reading the Lua
//
// Start with execute in main.lua, and then read Acquire.acquire. Each file is a module, and its header describes the
// keys that it owns and their invariants. keys.lua says which module owns which key. A module uses only those that
// come before it in the list in library.go.
//
// # Changing the Lua
//
// A function whose name ends in _error returns the message for the client, or nil if all is well.
//
// Redis has no rollback, so check and read before the first write, and write with Keys.write. Format numbers with
// Util.decimal: tostring and the operator .. keep 14 digits, and a token has 16.
//
// A step that every call takes is paid for by every user, and Redis's Lua is slow: a function call costs as much as a
// tenth of a command, and a new table a third. Put a step for a rare feature behind Sem.is_plain, and measure with
// make bench ARGS='-only redis-time'.
//
// No loop may grow with the number of holders, waiters or permits unless work.lua bounds it. Add a case to
// TestWorkPerCallIsBounded for each new one.
//
// A new number that must outlive a call is a line in one of the lists of sem.lua. A new Redis command belongs in
// acl.lua. There are no new operations or settings, because Redis mode gets no further features.
package script
