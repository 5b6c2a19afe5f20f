// Package netfault injects network faults between the nodes of a cluster. For faults between a client and one
// server, see internal/testing/proxy.
//
// Node i listens on and dials from 127.0.1.i, but advertises a proxy on 127.0.2.i. The proxy therefore knows
// both ends of every connection, and applies the [Rule] of each directed [Link].
//
//	node 1, 127.0.1.1  --dials-->  127.0.2.2, proxy  --dials-->  127.0.1.2, node 2
package netfault
