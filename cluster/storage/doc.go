// Package storage manages a node's data directory.
//
// To add a fact that must survive a restart, add a field to [Identity].
package storage
