// Package server serves a [semaphore.Backend] over the Redis protocol (RESP2 and RESP3). It handles
// connections, authentication and encoding. The backend makes all decisions about semaphores.
//
// # Path of a SEM.ACQUIRE
//
// Each connection has one goroutine, which goes through these files:
//
//	server.go    accept the connection
//	conn.go      loop: read input, execute commands, flush replies
//	reader.go    split the input into commands
//	dispatch.go  look the command up and authorize it
//	parse.go     turn the arguments into a semaphore.Request
//	batch.go     pass pipelined requests to the backend in one call
//	wait.go      if the request was queued, block until it is granted
//	poll.go      or, with ASYNC, go on and deliver the result to SEM.POLL
//	reply.go     encode the reply
//	flush.go     write it, or revoke the grant if the client is gone
//
// Other commands do not use the backend. They have a handler in one of the cmd_*.go files. Of Redis's own
// commands, the server implements those that client libraries and redis-cli send, with Redis's error texts.
//
// The HTTP API takes the same path from dispatch.go to wait.go, through a [Session].
//
// # Waits
//
// Blocking waits, ASYNC waits and HTTP long polls share one mechanism. Each connection has a set of waits
// (waitset.go). The backend ends a wait with a callback, which stores the reply and wakes the connection's
// goroutine (waker.go). That goroutine usually sits in a read, which the wake-up interrupts through the read
// deadline. So a wait needs no goroutine of its own, and a disconnect is noticed at once.
//
// # Disconnects
//
// A permit that is granted to a disconnected client would be lost until its lease expires. So the server
// watches the socket while a request waits, and checks it again before it writes a grant (disconnect.go). It
// revokes a grant if no part of its reply was written.
//
// # Memory
//
// Limits are checked before memory is allocated (limits.go). Idle and blocked connections hold no buffers.
//
// To add a command, add an entry to the table in its cmd_*.go file. Arity, options, help, ACL categories and
// the reference are derived from it. A request to the backend also needs a parser in parse.go. Then add a
// transcript to testdata, and run "go test -run TestReference -update".
package server
