//go:build race

package httpapi

// buildFlags builds the server with the race detector if the tests use it.
func buildFlags() []string { return []string{"-race"} }
