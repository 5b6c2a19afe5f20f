// Package membackend is a backend for tests. It runs the production state machine in memory, without
// Raft and without a disk. For a whole server on top of it, use package semservertest.
package membackend
