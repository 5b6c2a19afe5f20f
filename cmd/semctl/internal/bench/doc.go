// Package bench is the load generator behind "semctl bench".
//
// Each client is one connection that acquires and releases permits in batches. The same workload
// can run against a plain Redis with equivalent Lua scripts, for comparison on one machine.
//
// Without a rate, a client sends its next batch when the previous one completes, so a server stall
// counts once per client. With a rate, latency is measured from the scheduled send time, which
// avoids coordinated omission.
package bench
