// Package resptest is the Redis protocol client of the tests. It sends no handshake and never retries, so a test sees
// exactly what the server does.
//
// A [Client] fails the test on any I/O error:
//
//	c := resptest.NewClient(t, addr)
//	c.Want("OK", "SEM.CREATE", "pool", 2)
//	grant := c.Acquire("pool", "HOLDER", "a")
//
// A [Conn] returns its errors. Use it where a connection is expected to break, and outside the test's goroutine.
package resptest
