// Package noisy checks that one greedy client cannot stop the others. Run it with `make noisy`, on an idle machine.
//
// Each attack in attacks_test.go runs at full speed against a new server, in cluster mode and in Redis mode. Beside it, a
// neighbor holds a permit of another semaphore and renews it every 100 ms. The test fails if
//
//   - a renewal fails,
//   - the server's peak memory exceeds its quota plus the overhead that docs/operation/cluster.md states,
//   - a renewal takes more than a second, or
//   - a call blocks Redis for more than 150 ms, according to its SLOWLOG.
//
// The last two depend on the machine, so they are only reported unless SEMSERVER_NOISY_IDLE is "yes".
//
//	SEMSERVER_NOISY_TIME    duration of each attack after its setup; default 10s
//	SEMSERVER_NOISY_NODES   size of the cluster; default 1. With more, all clients use the same follower.
//	SEMSERVER_NOISY_IDLE    "yes" if nothing else runs on the machine
//	SEMSERVER_NOISY_CGROUP  a writable cgroup whose children can have a memory limit, such as /sys/fs/cgroup/memory. Each
//	                        server then runs in a child with a limit of 512 MiB, as in a container.
//
// To add an attack, append it to the table in attacks_test.go.
package noisy
