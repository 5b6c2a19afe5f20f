// Package singlenode tests one server process: its flags, signals and restarts, TLS, and clients that disconnect or
// misbehave.
package singlenode
