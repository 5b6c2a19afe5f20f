// Package membackend is a backend for tests. It runs the production state machine in memory, without
// Raft and without a disk. For a whole server on top of it, use package semservertest. Users import that,
// so unlike the other fixtures, this one must not depend on a test library.
package membackend
