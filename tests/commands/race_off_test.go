//go:build !race

package commands

// buildFlags builds the server with the race detector if the tests use it.
func buildFlags() []string { return nil }
