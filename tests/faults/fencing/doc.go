// Package fencing tests the SQL of docs/guides/fencing.md on a real PostgreSQL and a real MariaDB. It reads that SQL from
// the guide and from examples/fencing/mysql.sql.
// It is a module of its own, so that the server does not depend on their drivers.
//
//	make fencing FOR=30s
//
// # The workload
//
// It is the one with which Jepsen showed that etcd's locks lose updates (https://jepsen.io/analyses/etcd-3.4.3). A holder
// acquires a permit, reads a set, waits, and writes the set back with one more item. An update is lost if the database has
// acknowledged it, and its item is not in the final set. Each slot has its own set.
//
// The databases take turns, and each gets half of the time. Each has six runs: capacities 1 and 3, each without the token
// check, with the check in writes only, and as in the guide. They run at the same time on one cluster of three nodes,
// whose leader is killed again and again. The first two variants must lose updates, which shows that the pauses can cause
// a loss. The third must reject stale writes, and lose nothing.
//
// # The pauses
//
// Each holder is a process, and is paused with SIGSTOP. Some pauses come at random times. Those rarely hit a window of a
// millisecond, so others are targeted. A holder reports each step and waits for the test's answer. A targeted pause begins
// at one step, and ends when the holder's successor has reached another.
// So the dangerous orders also occur on a slow machine.
//
//	holder_test.go    the process that acquires, reads and writes
//	run_test.go       starts the holders of one run, and records what they report
//	pauses_test.go    the targeted and the random pauses
//	workload_test.go  kills the leaders, and checks the results
//	database_test.go  what PostgreSQL and MariaDB have in common
//	sql_test.go       the guide's other claims, one statement at a time
//
// The databases themselves are not crashed or failed over.
package fencing
