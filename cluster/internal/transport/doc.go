// Package transport connects the nodes of a cluster over one port. Each connection is authenticated and has
// one Purpose: Raft's RPCs (raft.go), forwarded requests, or a membership call (rpc.go).
//
// A connection starts with a TLS handshake, unless authentication is off. Then each side sends a hello that names its
// cluster and its node (handshake.go). All this must complete within 5 seconds.
//
// Connections are closed without TLS's close_notify, so that a stuck peer cannot delay a shutdown. A reader therefore
// cannot tell a closed connection from a broken one, and protocols on top must frame their messages.
//
// # Authentication
//
// Raft does not tolerate malicious nodes. An authenticated peer can depose the leader, write any entry, and
// exhaust memory and disk. Authentication is the only protection, and Security selects one of three kinds:
//
//   - Mutual TLS (mtls.go). Every certificate of the CA that allows both server and client authentication
//     counts as a node, so use a dedicated CA. Revocation lists are not checked.
//   - A cluster secret (secret.go), from which all nodes derive one TLS key.
//   - None. This is limited to loopback unless the operator allows it explicitly.
//
// # Unauthenticated connections
//
// Connections that have not completed the handshake have a limit of their own, and a new one evicts an old
// one (connlimit.go). They can neither exhaust memory nor lock out the members. TLS handshakes are rate-limited unless
// they come from a member's IP address, so they cannot occupy the CPU. A client of another protocol does not wait, and is
// rejected at once. The warnings that these connections cause are rate-limited.
package transport
