package e2e

import (
	"encoding/json"
	"syscall"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/wire"
)

// startTwo starts a server on which "jobs" and "seats" have one permit each. A job with the flag "--sem seats" takes
// them in that order.
func startTwo(t *testing.T) (jobs, seats *jobServer) {
	jobs = startJobServer(t)
	jobs.do("SEM.CREATE", "seats", 1)
	return jobs, jobs.on("seats")
}

func TestSemctlEarlierPermitIsRenewedDuringWait(t *testing.T) {
	t.Parallel()
	jobs, seats := startTwo(t)
	release := seats.occupy()
	p := job(t, jobs.Addr, "--sem seats --lease 3s", "exit 7").start()
	jobs.await("renewals", 4) // more than one lease
	release()
	p.wantExit(7).awaitOutput(`\Asemctl: seats: position 1 of 1 `)
	jobs.wantIdle()
	seats.wantIdle()
}

func TestSemctlFailedWaitLeavesNeitherHeld(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		flags  string
		fail   func(*jobServer, *shellCommand) // nil if the wait fails by itself
		status int
		output string
	}{
		"timeout": {flags: "--wait 1s --lease 1h", status: 75, output: "seats: no permit available"},
		"signal": {
			flags:  "--lease 1h",
			fail:   func(_ *jobServer, p *shellCommand) { p.Process.Signal(syscall.SIGTERM) },
			status: 143,
		},
		"canceled": {
			flags:  "--lease 1h",
			fail:   func(s *jobServer, _ *shellCommand) { s.do("SEM.CANCEL", "seats", "w") },
			status: 75,
			output: "seats: no permit available",
		},
		"earlier permit lost": {
			flags:  "--wait 1h --lease 6s --on-lost keep",
			fail:   func(s *jobServer, _ *shellCommand) { s.do("SEM.RELEASE", "jobs", "w") },
			status: 75,
			output: "jobs: permit lost.*\n.*jobs: no permit available",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			jobs, seats := startTwo(t)
			release := seats.occupy()
			p := job(t, jobs.Addr, "--sem seats --holder w "+test.flags, "exit 7").start()
			if test.fail != nil {
				seats.await("waiters", 1)
				test.fail(jobs, p)
			}
			p.wantExit(test.status).awaitOutput(test.output)

			release() // a waiter that was left behind would get the permit now
			jobs.await("releases", 1)
			jobs.wantIdle()
			seats.wantIdle()
		})
	}
}

func TestSemctlSemaphoresShareOneWait(t *testing.T) {
	t.Parallel()
	jobs, seats := startTwo(t)
	release := jobs.occupy()
	seats.occupy()
	p := job(t, jobs.Addr, "--sem seats --wait 1h", "true").start()
	jobs.await("oldest_wait_ms", 1000)
	release()
	seats.await("waiters", 1)

	waiters := command(t, jobs.Addr, "semctl waiters seats --json").start().wantExit(0)
	var waiter wire.Waiter
	if err := json.Unmarshal([]byte(waiters.output.String()), &waiter); err != nil {
		t.Fatal(err)
	}

	// The job has spent a second in the first queue. Allow for the server's rounding.
	allowed := time.Duration(waiter.WaitedMS+waiter.RemainingMS) * time.Millisecond
	if allowed > time.Hour-900*time.Millisecond {
		t.Errorf("the job may wait for %v in the second queue, want only the rest of the hour", allowed)
	}
	p.Process.Signal(syscall.SIGTERM)
	p.wantExit(143)
}

// lastSemaphore puts "seats" in the middle of three, so that a test fails if semctl looks only at the first or the last.
const lastSemaphore = " --sem last --capacity 1 "

func TestSemctlLostPermitStopsJobAndFreesOthers(t *testing.T) {
	t.Parallel()
	jobs, seats := startTwo(t)
	p := job(t, jobs.Addr, "--sem seats"+lastSemaphore+"--holder w --lease 11s"+longGrace, stubborn).start()
	p.readPID("pid")
	seats.do("SEM.RELEASE", "seats", "w")
	p.wantExit(76).awaitOutput("seats: permit lost")
	p.awaitOutput("got TERM")
	jobs.wantIdle()
	jobs.on("last").wantIdle()
}

// startWithShortLease starts a job whose permit of "seats" has a much shorter lease than its other permits.
func startWithShortLease(s *jobServer, addr string) *shellCommand {
	s.do("SEM.RESIZE", "seats", 1, "LEASE", 11_000)
	p := job(s.t, addr, "--sem seats"+lastSemaphore+"--json"+longGrace, stubborn).start()
	p.awaitOutput(`"started"`)
	p.readPID("pid")
	return p
}

func TestSemctlJobEndsBeforeShortestLeaseWhenServerIsUnreachable(t *testing.T) {
	t.Parallel()
	_, seats := startTwo(t)
	network := startRelay(t, seats.Addr)
	p := startWithShortLease(seats, network.Addr)
	network.Silence()
	wantDeadBeforeExpiry(seats, p)
	p.awaitOutput(`"ending","semaphore":"seats"`)
	network.Restore()
	p.wantExit(76).awaitOutput("got TERM")
}

func TestSemctlJobEndsBeforeShortestLeaseWhenSemctlIsStopped(t *testing.T) {
	t.Parallel()
	jobs, seats := startTwo(t)
	p := startWithShortLease(seats, seats.Addr)
	p.Process.Signal(syscall.SIGSTOP)
	wantDeadBeforeExpiry(seats, p)
	seats.await("expirations", 1)
	p.Process.Signal(syscall.SIGCONT)
	p.wantExit(76)
	jobs.wantIdle()
	jobs.on("last").wantIdle()
}

// The outage lasts longer than --timeout, and than the lease of the first permit.
func TestSemctlWaitOutlastsOutage(t *testing.T) {
	t.Parallel()
	jobs, seats := startTwo(t)
	release := seats.occupy()
	network := startRelay(t, jobs.Addr)
	p := job(t, network.Addr, "--sem seats --lease 5s --timeout 2s --wait 3h", "exit 7").start()
	seats.await("waiters", 1)

	network.Shut()
	p.awaitOutput("retrying for up to (3h|2h5)")
	p.awaitOutput("jobs: permit lost")
	release()
	network.Restore()
	p.wantExit(7)
}

// An outage begins when the job has its first permit. Whether that lease runs out before or after the start, the job
// runs to its end, like one that has no permit at all.
func TestSemctlFailOpenBetweenPermits(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ flags, tokens string }{
		"lost before the start": {"--lease 3s --timeout 6s", `token ''`},
		"lost after the start":  {"--lease 9s --timeout 2s", `token '\d+'`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			jobs, seats := startTwo(t)
			seats.occupy()
			network := startRelay(t, jobs.Addr)
			script := `echo "token '$SEM_TOKEN_1$SEM_TOKEN_2'"; ` + untilDone + "exit 7"
			p := job(t, network.Addr, "--sem seats --on-unavailable run "+test.flags, script).start()
			seats.await("waiters", 1)
			network.Shut()

			p.awaitOutput(test.tokens)
			p.awaitOutput("jobs: permit lost")
			p.finish()
			p.wantExit(7).awaitOutput("seats: running without a permit")
		})
	}
}

// Jobs that wait for their narrow limit take nothing from the wide one, not even a place in its queue.
func TestSemctlFloodDoesNotDelayOtherNarrowLimit(t *testing.T) {
	t.Parallel()
	const floodSize = 10
	flooded := startJobServer(t)
	flooded.do("SEM.CREATE", "quiet", 1)
	flooded.do("SEM.CREATE", "wide", 2)

	var flood []*shellCommand
	for range floodSize {
		flood = append(flood, job(t, flooded.Addr, "--sem wide --quiet", untilDone).start())
	}
	flooded.await("waiters", floodSize-1)
	flooded.on("wide").await("in_use", 1)

	// With --try, the job fails unless it can start at once.
	command(t, flooded.Addr, "semctl run --sem quiet --sem wide --try -- true").start().wantExit(0)

	for _, p := range flood {
		p.finish()
	}
	for _, p := range flood {
		p.wantExit(0)
	}
	flooded.wantIdle()
	flooded.on("wide").wantIdle()
}
