//go:build !unix

package main

// fileLimit returns 0, because the limit is unknown on this system.
func fileLimit() uint64 { return 0 }
