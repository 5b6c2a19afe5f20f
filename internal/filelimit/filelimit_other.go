//go:build !unix

package filelimit

// Get returns 0, because the limit is unknown on this system.
func Get() uint64 { return 0 }
