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
// A claim (claim.go) is the request for one permit, and a guard (guard.go) follows its lease while the job runs. The
// enforcer (enforcer.go) sends both signals, at the times that deadline.go computes. The supervisor (supervisor.go) takes
// the job through its states. Neither blocks on the network or on stderr.
//
// A scope (scope.go) finds the job's processes in /proc, because few users may create a cgroup. A job may start a service,
// so what happens to a process depends on how the command has ended:
//
//	process                                 success    failure    killed
//	in the command's process group          awaited    stopped    stopped
//	in the group of a timeout(1)            awaited    stopped    stopped
//	in either, but a daemon (leftovers.go)  stays      stays      stopped
//	in another group                        stays      stopped    stopped
//	in another group, and set-user-ID       stays      stays      stopped
//	in another session                      stays      stays      stopped
//	another user's, in the command's group  stays      awaited    awaited
//	another user's, in another group        stays      stays      stays
//
// The command counts as killed if semctl has asked it to stop, or if its status is 124 or 129 to 192. Otherwise the
// processes have a second to detach. "Another user's" means that semctl may not signal the process. The permits are
// released when the stopped and the awaited processes have exited. The processes that stay run on without a permit.
//
// The supervisor cannot act if semctl is stopped or killed, so a second process backs it up. This watchdog
// (watchdog.go) kills the job when semctl dies. It also kills a job that is still running halfway through the
// lead.
//
// A service is a job that needs its permits only while it starts. When its probe (probe.go) succeeds, the enforcer drops
// the guards, and the Runner releases the permits and disconnects. From then on, semctl is only the service's parent.
package run
