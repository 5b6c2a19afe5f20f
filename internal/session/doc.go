// Package session runs the requests of one client, and leaves no permit with a client that has gone. It knows no wire
// protocol. A [Service] has what the sessions of both ports share: the backend, the users and the commands.
//
// The Redis port keeps a [Session] for each connection, and calls its steps itself, so that it can pipeline them. The HTTP
// port gets a [Runner] for each request, which takes the same steps in one call:
//
//	session.go  Prepare: look the command up, authorize it and parse it
//	backend.go  Do: pass a batch of requests to the backend
//	wait.go     StartWait, then Await or Results: wait for a request that the backend has queued
//	grant.go    Revoke or TakeBack: free a grant that did not reach the client
//
// # Waits
//
// A wait is a SEM.ACQUIRE that the backend has queued. Blocking waits, ASYNC waits and HTTP long polls share one mechanism.
// The backend ends a wait with a callback, which stores the reply in the session (waitset.go) and wakes its [Client]. So a
// wait needs no goroutine of its own.
//
// # Disconnects
//
// A grant is the reply that gives permits to a client. If that client has disconnected, nobody releases the permits, and
// they are lost until their lease expires. So the port must watch its client during a wait, and must revoke each [Grant]
// of which it has sent no byte.
//
// # Reloaded users
//
// A reload applies to open sessions (login.go). A client whose login is no longer valid is disconnected, and a wait that is
// no longer allowed ends with NOPERM.
package session
