// Package eventlog writes what happens to semaphores to the server's log: grants, releases, expired leases, and what
// operators do. docs/operation/monitoring.md lists the lines.
//
// The server reports each reply, and the backend reports each expired lease. The log never delays them. An event is
// dropped and counted if the queue in front of stderr is full (package logqueue), or if a client floods the log (quota.go).
package eventlog
