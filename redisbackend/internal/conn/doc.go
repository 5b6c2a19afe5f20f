// Package conn sends function calls to Redis through go-redis's standalone, Sentinel and Cluster
// clients. It knows nothing about semaphores.
//
// # Pipelines
//
// [Client.Submit] adds a call to the queue of the master that owns its key. A sender goroutine takes
// the whole queue and sends it as a pipeline (master.go). Calls accumulate while the senders wait for
// replies, so pipelines grow with the load and no call waits for one to fill.
//
// A sender ends when the queue is empty. The next one can be the goroutine that waits for the call
// anyway; see [Client.Send].
//
// # Outcomes
//
// A call that fails with [ErrUnavailable] or a [RejectedError] was not executed. After any other error
// its outcome is unknown (errors.go). This holds because every command is sent at most once: go-redis
// neither retries nor follows redirections (dial.go). Retrying is up to the caller.
//
// # Health checks
//
// Each master is checked once a second, and sooner after an error (health.go). The check verifies the
// server's version and role, tries a write, reads its clock, and loads the function library if it is
// missing. While the check fails, calls to that master fail without being sent. The set of masters is
// refreshed in the same way (topology.go).
//
// # Failovers
//
// Redis replicates asynchronously, so a pipeline ends with a WAIT for the replicas that are in sync. If
// they do not confirm the pipeline in time, its calls have an unknown outcome (replicas.go).
//
// The Client stops using a master that the Sentinels may have replaced (sentinel.go).
//
// # Lost writes
//
// A crash, a flush, or a failover to a replica that was out of sync loses acknowledged writes. A health check finds
// that out from a watermark (watermark.go), and lets [Options.OnCheck] join the roll call that follows (gate.go).
//
// # Permissions
//
// The Client needs TIME, INCRBY, PEXPIRE, FCALL and FUNCTION LOAD. It also needs SELECT for a database other
// than 0, and CLUSTER SLOTS on a Redis Cluster. It does without HELLO, CLIENT SETNAME, INFO, WAIT and SUBSCRIBE
// if Redis refuses them.
package conn
