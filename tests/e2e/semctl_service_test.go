package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
)

// service prepares "semctl run --until-ready" with a shell script as the service. The test answers the probes for it, with
// 503 until it calls becomeReady.
func service(t *testing.T, addr, flags, script string) *shellCommand {
	endpoint := httptest.NewUnstartedServer(nil)
	t.Cleanup(endpoint.Close)
	p := job(t, addr, fmt.Sprintf("--until-ready http://sesame@%s/?token=sesame %s", endpoint.Listener.Addr(), flags), script)
	endpoint.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !p.hasFile("ready") {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	endpoint.Start()
	return p
}

func (p *shellCommand) becomeReady() { writeFile(p.t, filepath.Join(p.Dir, "ready"), "") }

func (p *shellCommand) hasFile(name string) bool {
	_, err := os.Stat(filepath.Join(p.Dir, name))
	return err == nil
}

// idleService is a script that runs until SIGTERM, and then exits with status 7.
const idleService = `trap 'exit 7' TERM; echo $$ >pid; sleep 1000 & wait`

func TestSemctlServicesStartEightAtOnceAndOutliveTheServer(t *testing.T) {
	t.Parallel()
	const capacity = 8
	const lease = 6 * time.Second
	const count = 121
	s := startEmptyJobServer(t)

	var waiting []*shellCommand
	for range count {
		flags := fmt.Sprintf("--capacity %d --lease %v --wait 1h --quiet", capacity, lease)
		waiting = append(waiting, service(t, s.Addr, flags, idleService).start())
	}

	// In each round, the services that are starting become ready. All others are in the queue by then, so none of them
	// could be about to start too early.
	var ready []*shellCommand
	for len(waiting) > 0 {
		want := min(capacity, len(waiting))
		var starting, others []*shellCommand
		testutil.Until(t, "the next services start, and the others wait", func() bool {
			starting, others = nil, nil
			for _, p := range waiting {
				if p.hasFile("pid") {
					starting = append(starting, p)
				} else {
					others = append(others, p)
				}
			}
			return len(starting) > want || (len(starting) == want && s.info()["waiters"] == int64(len(others)))
		})
		if len(starting) > want {
			t.Fatalf("%d services are starting at once, want at most %d", len(starting), capacity)
		}

		for _, p := range starting {
			p.becomeReady()
		}
		ready = append(ready, starting...)
		waiting = others
	}
	s.await("releases", count)
	s.wantIdle()

	s.Stop()
	time.Sleep(lease) // any lease that still mattered would end in this time
	for _, p := range ready {
		p.Process.Signal(syscall.SIGTERM)
	}

	// The only line is about the script's sleep. None is about the server.
	const want = "semctl: jobs: the command exited with status 7; stopping the processes that it left behind\n"
	for _, p := range ready {
		if output := p.wantExit(7).output.String(); output != want {
			t.Errorf("got output %q, want %q", output, want)
		}
	}
}

func TestSemctlReadyServiceDisconnects(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	network := startRelay(t, s.Addr)
	p := service(t, network.Addr, "--json", idleService).start()
	p.readPID("pid")
	p.becomeReady()

	p.awaitOutput(`"ready".*\n.*"released"`)
	testutil.Until(t, "semctl disconnects", func() bool { return network.Open() == 0 })
	s.wantIdle()
	p.Process.Signal(syscall.SIGTERM)
	p.wantExit(7)
}

func TestSemctlServiceSurvivesFailedRelease(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	network := startRelay(t, s.Addr)
	p := service(t, network.Addr, "--lease 6s", idleService).start()
	p.readPID("pid")
	network.Silence()
	p.becomeReady()

	p.awaitOutput("stays held until its lease expires")
	s.await("expirations", 1)
	p.Process.Signal(syscall.SIGTERM)
	p.wantExit(7)
}

func TestSemctlStartingServiceEndsBeforeLease(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	network := startRelay(t, s.Addr)
	p := service(t, network.Addr, "--lease 11s"+longGrace, stubborn).start()
	p.readPID("pid")
	network.Silence()
	p.awaitOutput("got TERM")
	p.becomeReady() // too late
	wantDeadBeforeExpiry(s, p)
	p.wantExit(76)
}

func TestSemctlServiceThatIsNotReadyInTimeEndsBeforeRelease(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	p := service(t, s.Addr, "--ready-timeout 3s --on-lost keep"+longGrace, stubborn).start()
	pid := p.readPID("pid")

	s.do("SEM.ACQUIRE", "jobs", "HOLDER", "next", "WAIT", 60_000)
	if alive(pid) {
		t.Error("the permit was released while the service was running")
	}
	p.wantExit(124)
	p.awaitOutput("not ready after 3s; stopping the command: .* answered 503")
	p.awaitOutput("got TERM")
}

func TestSemctlServiceDoesNotStartIfAnotherProcessAnswers(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	p := service(t, s.Addr, "", "touch started")
	p.becomeReady()
	p.start().wantExit(126).awaitOutput("another process already answers at http://")
	if p.output.Count("sesame") > 0 {
		t.Errorf("got output %q, want it without the secret of the URL", &p.output)
	}
	if p.hasFile("started") {
		t.Error("the command has started")
	}
	s.wantIdle()
}
