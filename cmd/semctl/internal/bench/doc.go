// Package bench is the load generator behind "semctl bench".
//
// Each client is one connection that acquires and releases permits in batches. The same workload
// can run against a plain Redis with equivalent Lua scripts, for comparison on one machine.
//
// Without a rate, a client sends its next batch when the previous one completes. A stall of the server then
// shows up in only one batch per client, however long it lasts (coordinated omission). With a rate, latency is
// measured from the scheduled send time, so a stall counts for every batch that it delays.
package bench
