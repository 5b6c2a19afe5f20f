// Package client is the Go client for semserver, a distributed semaphore.
//
//	c, err := client.New(client.Config{Addrs: []string{"10.0.0.1:7360"}})
//	...
//	err = c.Do(ctx, "cache-loader", func(ctx context.Context, p *client.Permit) error {
//		return load(ctx)
//	}, client.Capacity(8), client.Wait(5*time.Minute))
//
// At most eight callers run load at a time, across all processes. The others wait in a FIFO queue.
//
// # Leases
//
// The client renews a permit's lease in the background. If it cannot, it cancels the permit's
// context before the lease expires on the server. A paused process can still act too late; to
// guard against that, have the protected resource check [Permit.Token] and [Permit.Slots].
//
// # Failover
//
// The client uses one server until it fails, then retries on the next, for up to
// [Config].RetryTimeout. An acquire is idempotent per holder ID, so a retry keeps its place in the
// queue and never takes a second permit. A method that is unsafe to repeat says so, and returns
// [ErrUncertain] if its reply is lost.
//
// # Implementation
//
// A command passes through retry.go, which picks a server, and server.go, which pools connections.
// Each permit has a renewer goroutine, and each pending SEM.ACQUIRE has a goroutine that reads its
// reply. [Client.Close] stops them all and waits.
//
// To add a command, write a method in inspect.go or admin.go. Options of Acquire are in option.go.
package client
