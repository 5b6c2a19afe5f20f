// Package limit shares a port's connections and expensive work among its clients, so that none can take what the others need.
//
//   - [Conns] limits the connections. When it is full, the greediest client loses one.
//   - [Gate] limits the work in progress, such as listings. Clients take turns.
//
// Both tell clients apart by user and by address ([Client]). The user comes first, so that more addresses gain a user
// nothing against another. Each port has its own instances, so a flood on the Redis port cannot lock out the health probes.
package limit

// Client identifies who uses a resource. The address tells clients apart if they have the same user, as all do on a server
// without users.
type Client struct {
	User    string // empty without a login
	Address string // the IP address; empty for a Unix socket
}
