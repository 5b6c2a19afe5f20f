// Package tlslimit keeps TLS handshakes from using all CPUs.
//
// A stranger can replay one ClientHello at no cost, and the server signs something each time. Thousands of goroutines
// that do this delay every established connection by seconds. So only a few handshakes may compute at once:
//
//	socket := limiter.Wrap(accepted)
//	err := tls.Server(socket, config).Handshake()
//	socket.EndHandshake()
//
// A handshake counts only from the end of a read until its next read or write. A slow client therefore delays nobody.
package tlslimit
