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
// guard against that, have the protected resource check [Permit.Token] and [Permit.Slots] first in
// every transaction, reads included. docs/guides/fencing.md explains why.
//
// # Failover
//
// All requests of a client share one connection, even while many of them wait in a queue. The client checks the
// server's health every second. If the check fails, the client connects to the next server, and resends the
// waiting requests in their original order. An acquire is idempotent per holder ID, so a resent one keeps its
// position in the queue and never takes a second permit. A method that is unsafe to repeat says so, and returns
// [ErrUncertain] if its reply is lost.
//
// An outage begins when no server has been ready for [Config].RetryTimeout. Requests then return
// [ErrUnavailable], or proceed with [FailOpen].
//
// # Compatibility
//
// The calls for permits, leases and fencing tokens work unchanged with every 0.1.x. A name that is marked as unstable may
// change in any release, together with its fields and methods. See docs/operation/install.md.
//
// # Implementation
//
// An acquire does not block the shared connection. The client sends SEM.ACQUIRE with "ASYNC tag", and the server
// replies at once, either with the result or with WAITING. After WAITING, the result arrives in a reply to
// SEM.POLL, marked with the tag. The code calls such a request a wait, and each sending of it an attempt.
//
//	address.go      resolves and dials one server, and classifies the errors
//	connection.go   pipelines commands on one socket, and checks its health
//	failover.go     replaces a failed connection, and declares outages
//	command.go      retries all commands other than SEM.ACQUIRE
//	revision.go     makes a change of settings conditional on the semaphore's revision
//	waits.go        sends and resends SEM.ACQUIRE, and matches the results of SEM.POLL
//	acquire.go      turns the outcome of a wait into a permit, or undoes a failed wait
//	handle.go       turns a detached permit into a string, and resumes it
//	failopen.go     applies the limit and the delay of FailOpen
//	alarm.go        wakes the renewers, with one timer for all permits
//	renewer.go      decides when to renew a lease, and when it has run out
//	permitstate.go  sends the renewals of a permit, handles its loss, and releases it
//	keptreleases.go sends the releases that no server has answered, once one is ready
//
// The failover has one goroutine, and its connection has a reader and a writer. A permit has goroutines only during a
// renewal. [Permit.ReleaseAsync] starts one that awaits the reply. [Client.Close] stops them all and waits.
// The exception is a DNS lookup. Close cancels it but does not wait, because the system's resolver may take seconds to end.
package client
