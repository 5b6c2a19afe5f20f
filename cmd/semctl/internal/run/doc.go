// Package run implements "semctl run": it acquires a permit of each semaphore, runs a job, and releases the permits.
// A job is a command and its descendants.
//
// The package guarantees that the job ends before its lease does. If renewals keep failing:
//
//	last renewal        stop signal       SIGKILL     permit ends     lease expires
//	     |------------------|---- grace -----|--- lead ----|--- margin ----|
//
// The job has the grace period to exit by itself. The lead is the time reserved for SIGKILL to take effect. The
// margin ([semaphore.LeaseMargin]) covers clock drift between this machine and the server.
//
// Each permit has its own timeline, because the leases can differ. The job follows the one that is furthest along.
//
// A claim (claim.go) is the request for one permit, and a guard (guard.go) follows its lease while the job runs.
//
// The supervisor (supervisor.go) sends both signals, at the times that deadline.go computes. It never blocks on
// the network or on stderr.
//
// A signal for semctl stops the job in the way of systemd's KillMode=mixed. The command gets the signal (job.go). When
// it has exited, all other processes get the stop signal, and SIGKILL after the grace period. Only then are the permits
// released. A scope (scope.go) finds those processes in /proc, because few users may create a cgroup. If the command exits
// by itself and was not killed, the scope shrinks to the command's session, so that a job can start a daemon.
//
// The supervisor cannot act if semctl is stopped or killed, so a second process backs it up. This watchdog
// (watchdog.go) kills the job when semctl dies. It also kills a job that is still running halfway through the
// lead.
//
// A service is a job that needs its permits only while it starts. When its probe (probe.go) succeeds, the supervisor drops
// the guards, and the Runner releases the permits and disconnects. From then on, semctl is only the service's parent.
package run
