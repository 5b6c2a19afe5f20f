// Package upkeep does what Redis mode needs between the requests. It keeps the server's copy of the semaphores (package
// mirror) current, puts back what Redis loses, and maintains the semaphores that no client is using.
//
// A [Keeper] guards each call and takes its journal (keeper.go). It runs three loops:
//
//   - The sharer sends the journals to the other servers, and applies theirs (share.go). So any one server can restore
//     everything. From those messages, it also knows which servers are alive (roster.go), and their events.
//   - The walk goes slowly through the registry (walk.go). It reads what the copy lacks, because messages can be lost.
//     The server is ready after its first walk. On one of the servers, the walk is also the reconciler.
//   - The restorer compares the marked semaphores with Redis, and restores those that Redis is behind on (restore.go).
//
// Two things mark semaphores. A health check finds a roll call, which the server joins and must answer (rollcall.go).
// Or a call finds that one semaphore has lost a key. The server then asks the others for their copies of it, and
// restores it alone.
//
// Before a server joins a roll call, it checks the data's name (name.go). It drops its copy if the data is another's.
//
// The walk and the restorer bypass the workers, with side calls (sidecall.go).
package upkeep
