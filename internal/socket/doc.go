// Package socket is one client connection, with or without TLS. The Redis port and the HTTP port both use it, so they
// notice a disconnect in the same way, and have the same limits on handshakes.
//
//	conn := socket.New(accepted, port) // port is a *TLS, or nil
//	if err := conn.Handshake(ctx); err != nil { ... }
//
// # Disconnects
//
// A permit that is granted to a client that has gone is lost until its lease expires. A [Conn] can therefore tell
// without blocking whether its peer has closed ([Conn.PeerClosed], [Conn.ReadNow]), and has TCP keepalive for a peer
// whose machine has failed. Only Linux has the checks. Elsewhere, a disconnect shows in the next read or write.
//
// # Handshakes
//
// A stranger can replay one ClientHello at no cost, and the server signs something each time. Thousands of goroutines
// that do this would delay every established connection by seconds. So the handshakes of a port compute on at most half
// of the CPUs. A handshake counts only from the end of a read until its next read or write, so a slow client delays nobody.
package socket
