//go:build race

package singlenode

// buildFlags builds the server with the race detector if the tests use it.
func buildFlags() []string { return []string{"-race"} }
