// Package server serves a [semaphore.Backend] over the Redis protocol (RESP2 and RESP3). The backend makes all decisions
// about semaphores. This package accepts connections, pipelines their commands and encodes the replies. It builds on six
// packages, which know nothing of it:
//
//	socket       one connection, with or without TLS
//	stream       commands from a socket, and replies to it
//	command      from words to a checked request
//	session      a client's login, requests and waits; the HTTP port uses it too
//	limit        shares of the connections and listings
//	bufferlimit  the memory of all clients
//
// # Path of a SEM.ACQUIRE
//
// Each connection has one goroutine, which goes through these files:
//
//	server.go    accept the connection, and register it (registry.go)
//	conn.go      loop: read input, execute commands, flush replies
//	dispatch.go  let the session prepare the command
//	batch.go     pass pipelined requests to the backend in one call, and block if one is queued
//	poll.go      or, with ASYNC, keep serving commands, and return the result to a later SEM.POLL
//	reply.go     encode the reply
//	flush.go     write it, or revoke the grant if the client is gone
//
// Commands that do not use the backend have a handler in one of the cmd_*.go files. Of Redis's own commands, the
// server implements those that client libraries and redis-cli send, with Redis's error texts.
//
// # Invariants of a connection
//
// The files above call each other, because together they keep these rules:
//
//   - Replies have the order of the commands. So the batch is executed before anything else writes a reply.
//   - Each revocable grant is either written, at least in part, or revoked. flush finds it by its offset in the write buffer.
//   - A command's arguments point into the read buffer. They are invalid after any call that can read, including
//     Stream.Gone and flush.
//   - Before a connection waits for its client, it leaves the gate (listings.go), flushes, and charges what it still holds
//     to the buffer limit (memory.go).
//
// # Adding a command
//
// See https://github.com/semserver/semserver/blob/main/CONTRIBUTING.md#adding-a-command.
//
// Unstable: the Go API of this package may change in any release.
package server
