// Package testcluster runs a cluster of semserver processes and injects faults: kill -9, pauses, graceful
// restarts and disk failures. Package netfault provides the network faults.
//
// A disk failure is simulated with RLIMIT_FSIZE, which makes every file write fail and can be lifted while
// the process runs. Clock jumps cannot be injected, because Go bypasses libc. The simulation in package
// cluster covers them.
//
// Only Size, Addr and Addrs are safe for concurrent use.
package testcluster
