//go:build !unix

package startup

// FileLimit returns 0, because the limit is unknown on this system.
func FileLimit() uint64 { return 0 }
