//go:build !unix

package resp

// Stale reports whether the server has sent unexpected data on an idle connection.
// On this platform, only the next command detects a closed connection.
func (c *Conn) Stale() bool { return c.in.Buffered() > 0 }
