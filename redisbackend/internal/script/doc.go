// Package script is the part of Redis mode that runs inside Redis: a Lua function library, the encoding of its
// calls (call.go) and replies (reply.go), and the names of its keys (layout.go). It does no I/O.
//
// # Reading the Lua
//
// Start at the end of main.lua. Each file is a module, and its header describes the keys that it owns and their
// invariants. keys.lua says which module owns which key. A module uses only those above it:
//
//	basics      util, keys, call, reply, errors
//	storage     sem, permits, slots, record, holders
//	grants      grants, leases, repair, issuer
//	the queue   waiters, servers, queue
//	upkeep      lifecycle, housekeeping
//	operations  acquire, holding, waiting, admin, inspect
//	entry       main, acl
//
// # Changing the Lua
//
// A new setting is a line in Sem.SETTINGS (sem.lua) and a line in settingFields (msgpack.go). Any other number that
// must outlive a call is a line in FIELDS (sem.lua).
//
// A new operation is a function in OPERATIONS (main.lua) and a case in appendRequest (call.go). A new kind of result
// is a case in decoder.result (reply.go). A new Redis command belongs in acl.lua.
package script
