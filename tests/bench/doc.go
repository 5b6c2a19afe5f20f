// Command bench measures semserver against its performance targets, with Redis and etcd as baselines.
//
// It starts all servers on loopback, with data in temporary directories. "semctl bench" generates the load
// for semserver and Redis, and the program in etcd/ generates the equivalent load for etcd. The baseline for
// Redis mode is a minimal script sent directly to the same Redis.
//
// Absolute numbers on a shared machine vary by a third between runs, so bench alternates between semserver
// and the baseline and reports the median ratio. The nodes of a cluster share one machine's CPUs and disk.
//
// The output is a table of results and targets. A missed target does not affect the exit status.
package main
