// Package bufferlimit limits the memory that clients occupy with unread replies and unfinished requests, like Redis's
// maxmemory-clients. The Redis port and the HTTP port share one [Limiter].
//
// Each client has an [Account]. The server charges a reply to it before writing, and clears the charge afterwards:
//
//	account := l.NewAccount(conn.RemoteAddr().String(), func() { conn.Close() })
//	account.Set(len(reply))
//	defer account.Set(0)
//	conn.Write(reply)
//
// A charge never blocks and never fails. If it exceeds the limit, the limiter makes room by disconnecting other clients.
// Redis picks the client with the largest buffers. We pick the one that has made no progress for the longest time,
// because a client that reads a large listing should not pay for many that ignore smaller ones.
//
// A client that stays within [Allowance] is not counted and never disconnected, so renewals always get through.
//
// Closing a socket frees nothing that is waiting for the backend. So a pipeline asks before it grows ([Limiter.Reserve]), and
// goes on in small steps if the answer is no. Its rest then stays in the kernel's buffers, and TCP slows its sender down.
//
// The limiter learns the size of a reply only once it is encoded. So the caller must also limit how many large replies it
// builds at once, and charge each one before it lets the next begin.
package bufferlimit
