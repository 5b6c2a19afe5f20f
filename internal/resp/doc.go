// Package resp implements the client side of a Redis protocol (RESP2 and RESP3) connection.
// It has no pool and never retries. The Go client, the load generator and the tests build on it.
//
// A reply is decoded as nil, int64, bool, float64, string (a bulk string), [Simple], [Error],
// []any or [Map]. An error reply is a value, because the connection remains usable after it.
package resp
