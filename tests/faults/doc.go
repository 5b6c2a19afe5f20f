// Package faults breaks real servers on purpose, and checks that the guarantees hold.
//
// A test belongs here if its subject is a crash, a pause, a partition, or a failure of a disk or of Redis. What users and
// operators do every day belongs in tests/e2e. A fault that needs no process, such as a jumping clock or a torn write,
// belongs next to the code.
//
// The name of a file starts with its subject:
//
//	chaos      random faults under load, in the style of Jepsen; the folder internal records and checks the history
//	cluster    scenarios that random faults rarely produce, such as a paused leader that resumes
//	crash      kill -9 of a single node, which must lose nothing that it has acknowledged
//	disk       a disk that fails, hangs or fills up, and a damaged log
//	redismode  failures of Redis and of the servers that use it; "-run TestRedisMode" selects them
//
// Each test calls t.Parallel. The tests mostly wait, so a -parallel of twice the number of cores suits them. They need
// Linux, user namespaces and Redis. "make chaos", "make chaos-redis" and "make crash-loop" run the random ones for
// longer. Pull requests run with -short, which leaves the slowest failures of Redis to "make nightly".
//
// The folders fencing, noisy and trackrecord need other tools or an idle machine, so each has its own make target.
package faults
