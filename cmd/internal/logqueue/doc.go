// Package logqueue keeps a blocked log from stopping a process.
//
// A write to stderr blocks if the reader of a pipe has stopped, or if a disk hangs. Every goroutine that logs would then
// stop too, including those of Raft, and those that are about to release a permit.
package logqueue
