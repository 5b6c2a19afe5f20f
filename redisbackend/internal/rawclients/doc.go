// Package rawclients lets raw clients share a semaphore with the server's clients. Raw clients are programs that use the
// List of permits and the ZSET of holders directly; see docs/guides/raw-clients.md.
//
// A [Reserver] keeps them from starving the queue, and takes surplus permits from them (reserver.go).
//
// A [Replenisher] replaces the permits that they lose in a crash between BRPOP and ZADD (replenisher.go). A permit also
// looks missing while a healthy client is between those two commands, and on a busy semaphore some client always is. So a
// permit counts as lost only if nobody has touched the List for the grace period (watch.go), or if it stays missing in
// every reading of a minute (observe.go).
//
// Neither has a loop. A goroutine exists only while a semaphore needs it (tasks.go).
package rawclients
