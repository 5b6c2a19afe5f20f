package e2e

import (
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/proxy"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// stubborn is a script that survives SIGTERM and records the time until it is killed.
const stubborn = `exec 2>/dev/null; trap 'echo got TERM' TERM; echo $$ >pid
while :; do date +%s%N >now && mv now heartbeat; sleep 0.01; done`

// longGrace is for tests that expect "got TERM". It fits into a lease of 11 s. A busy machine can stall semctl or the job
// for all of a short lease's default grace period, and the job then gets only SIGKILL.
const longGrace = " --grace 5s"

// wantDeadBeforeExpiry compares the last heartbeat of a stubborn job with the expiry that the server
// reports. Renewals must already be impossible.
func wantDeadBeforeExpiry(s *jobServer, p *shellCommand) {
	s.t.Helper()
	expiry := time.Now().Add(time.Duration(s.info()["next_expiry_ms"]) * time.Millisecond)
	awaitDeath(s.t, p.readPID("pid"))
	if late := time.Unix(0, int64(p.readInt("heartbeat"))).Sub(expiry); late >= 0 {
		s.t.Errorf("the job was alive %v after its lease expired", late)
	}
}

func TestSemctlJobEndsBeforeLeaseWhenServerIsUnreachable(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	s.do("SEM.RESIZE", "jobs", 1, "LEASE", 11_000) // semctl learns the lease from the grant
	network := startRelay(t, s.Addr)
	p := job(t, network.Addr, longGrace, stubborn).start()
	p.readPID("pid")
	network.Silence()
	wantDeadBeforeExpiry(s, p)
	p.wantExit(76).awaitOutput("got TERM")
}

// The library lets such work continue. For semctl, only --on-lost decides.
func TestSemctlOnLostAppliesToJobThatMayRunWithoutPermit(t *testing.T) {
	t.Parallel()
	for policy, status := range map[string]int{"kill": 76, "keep": 0} {
		t.Run(policy, func(t *testing.T) {
			t.Parallel()
			network := startRelay(t, startJobServer(t).Addr)
			p := job(t, network.Addr, "--lease 6s --on-unavailable run --json --on-lost "+policy, untilDone).start()
			p.readPID("pid")
			network.Shut()
			p.awaitOutput(`"lost"|"ended"`)
			p.finish()
			p.wantExit(status)
			if p.output.Count(`"released"`) > 0 {
				t.Errorf("got %q, want no release of a lost permit", &p.output)
			}
		})
	}
}

func TestSemctlJobEndsBeforeLeaseWhenSemctlIsStopped(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	p := job(t, s.Addr, "--lease 6s --json", stubborn).start()
	p.awaitOutput(`"started"`)
	p.Process.Signal(syscall.SIGSTOP)
	wantDeadBeforeExpiry(s, p)
	s.await("expirations", 1)
	p.Process.Signal(syscall.SIGCONT)
	p.wantExit(76).awaitOutput(`"lost"`)
}

func TestSemctlJobEndsBeforeLeaseWhenStderrIsBlocked(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	network := startRelay(t, s.Addr)
	p := job(t, network.Addr, "--lease 11s --json"+longGrace, stubborn)
	p.Stderr = fullPipe(t)
	p.start().readPID("pid")
	network.Shut()
	wantDeadBeforeExpiry(s, p)
	p.wantExit(76).awaitOutput("got TERM")
}

func TestSemctlJobEndsWhenSemctlIsKilled(t *testing.T) {
	t.Parallel()
	p := job(t, startJobServer(t).Addr, "--lease 1h --json", "sleep 1000 & echo $! >child; "+untilDone).start()
	pid, child := p.readPID("pid"), p.readPID("child")
	p.awaitOutput(`"started"`)
	p.Process.Kill()
	awaitDeath(t, pid)
	awaitDeath(t, child)
	p.Wait()
}

func TestSemctlJobRunsForSeveralLeases(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	p := job(t, s.Addr, "--lease 3s", untilDone).start()
	s.await("renewals", 6)
	p.finish()
	p.wantExit(0)
	s.wantIdle()
}

func TestSemctlJobSurvivesServerRestart(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	p := job(t, s.Addr, "--lease 24s", untilDone).start()
	p.readPID("pid")
	s.Kill()
	p.awaitOutput("cannot renew")
	s.Start()
	p.awaitOutput(`\A.*cannot renew.*\n.*lease renewed\n\z`)
	p.finish()
	p.wantExit(0)
	s.wantIdle()
}

// lingeringListener hides that a client has hung up, until done is closed.
type lingeringListener struct {
	net.Listener
	done <-chan struct{}
}

func (l lingeringListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return lingeringConn{conn, l.done}, err
}

type lingeringConn struct {
	net.Conn
	done <-chan struct{}
}

func (c lingeringConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil {
		<-c.done
	}
	return n, err
}

func TestSemctlJobSurvivesLateCopyOfItsTakeover(t *testing.T) {
	t.Parallel()
	for mode, s := range map[string]*jobServer{"cluster": startEmptyJobServer(t), "Redis": startJobServerOnRedis(t)} {
		// The server would usually drop a request whose client has left.
		hanging := proxy.Serve(lingeringListener{must(net.Listen("tcp", "127.0.0.1:0")), t.Context().Done()}, s.Addr)
		t.Cleanup(func() { hanging.Close() })
		hanging.Hold("SEM.ACQUIRE")
		balancer := startRelay(t, hanging.Addr)
		p := job(t, balancer.Addr, "--capacity 1 --holder nightly --fresh --lease 1h", "echo $SEM_TOKEN >token; "+untilDone).start()
		testutil.Until(t, "the first copy hangs", func() bool { return hanging.Held() > 0 })

		balancer.SetTargets(s.Addr)
		balancer.Break()
		token := p.readInt("token")

		replies := hanging.RoundTrips()
		hanging.Restore()
		testutil.Until(t, "the server answers the first copy", func() bool { return hanging.RoundTrips() > replies })
		if held := s.do("SEM.CHECK", "jobs", "nightly", token); held != int64(1) {
			t.Errorf("%s mode: SEM.CHECK of the job's token: got %v, want 1", mode, held)
		}
		p.finish()
		p.wantExit(0)
		s.wantIdle()
	}
}

// A job that obeys the stop signal has not finished its work, whatever its exit status.
func TestSemctlRenewalAfterStopSignal(t *testing.T) {
	t.Parallel()
	for ending, status := range map[string]int{"exit 0": 76, "sleep 5; exit 5": 5} {
		t.Run(ending, func(t *testing.T) {
			t.Parallel()
			s := startJobServer(t)
			network := startRelay(t, s.Addr)
			p := job(t, network.Addr, "--lease 11s"+longGrace, "trap 'echo got TERM' TERM; "+untilDone+ending).start()
			p.readPID("pid")
			network.Shut()
			p.awaitOutput("got TERM")
			network.Restore()
			p.awaitOutput("lease renewed")
			p.finish()
			p.wantExit(status)
			s.wantIdle()
		})
	}
}

func TestSemctlRevokedPermit(t *testing.T) {
	t.Parallel()
	for policy, want := range map[string]struct{ signals, status int }{"kill": {1, 76}, "signal": {1, 0}, "keep": {0, 0}} {
		t.Run(policy, func(t *testing.T) {
			t.Parallel()
			s := startJobServer(t)
			p := job(t, s.Addr, "--holder w --lease 6s --signal USR1 --on-lost "+policy,
				"trap 'echo got USR1' USR1; "+untilDone+"sleep 3; sleep 3").start()
			p.readPID("pid")
			s.do("SEM.RELEASE", "jobs", "w")
			p.awaitOutput("permit lost")
			if want.signals > 0 {
				p.awaitOutput("got USR1") // a shell that is just starting "sleep 3" would run the trap only after it
			}
			p.finish()
			p.wantExit(want.status)
			if p.output.Count("got USR1") != want.signals || p.output.Count("permit lost") != 1 {
				t.Errorf("got %q, want %d signals and one report of the loss", &p.output, want.signals)
			}
		})
	}
}

// Whatever ends the permit, the job gets the stop signal and time to act on it. Only MAXHOLD is reported as such.
func TestSemctlGracePeriodAndReasonWhenPermitEnds(t *testing.T) {
	t.Parallel()
	const cleansUp = "trap 'sleep 0.1; echo cleaned up; exit 0' TERM; " + untilDone
	awaitRenewals := func(s *jobServer, n int64) { s.await("renewals", s.info()["renewals"]+n) }

	for name, tt := range map[string]struct {
		maxHold   int // in milliseconds, or 0
		end       func(s *jobServer)
		isMaxHold bool
	}{
		"a release after MAXLEASE was lowered": {end: func(s *jobServer) {
			s.do("SEM.RESIZE", "jobs", 1, "LEASE", 6000, "MAXLEASE", 6000)
			awaitRenewals(s, 2)
			s.do("SEM.RELEASE", "jobs", "w", "FORCE")
		}},
		"a release shortly before MAXHOLD": {maxHold: 11000, end: func(s *jobServer) {
			awaitRenewals(s, 1)
			s.do("SEM.RELEASE", "jobs", "w", "FORCE")
		}},
		"MAXHOLD":                       {maxHold: 10000, end: func(*jobServer) {}, isMaxHold: true},
		"MAXHOLD below the first lease": {maxHold: 6000, end: func(*jobServer) {}, isMaxHold: true},
		"MAXHOLD was lowered":           {end: func(s *jobServer) { s.do("SEM.RESIZE", "jobs", 1, "MAXHOLD", 1) }, isMaxHold: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startJobServer(t)
			s.do("SEM.RESIZE", "jobs", 1, "MAXHOLD", tt.maxHold)
			p := job(t, s.Addr, "--holder w --lease 9s --grace 2s", cleansUp).start()
			p.readPID("pid")

			tt.end(s)

			p.wantExit(76).awaitOutput("cleaned up")
			if got := p.output.Count("MAXHOLD") > 0; got != tt.isMaxHold {
				t.Errorf("got %q; MAXHOLD is mentioned: %v, want %v", &p.output, got, tt.isMaxHold)
			}
		})
	}
}

func TestSemctlRenewalUsesRotatedCertificateAndCA(t *testing.T) {
	t.Parallel()
	files := testutil.NewAuthority(t).Issue(t, "127.0.0.1") // for both sides
	addr := testserver.FreeAddr(t)
	s := startJobServer(t, "--tls-listen", addr, "--tls-cert", files.Certificate, "--tls-key", files.Key,
		"--tls-client-ca", files.Authority)
	network := startRelay(t, addr)
	flags := fmt.Sprintf("--lease 6s --tls-ca %s --tls-cert %s --tls-key %s", files.Authority, files.Certificate, files.Key)
	p := job(t, network.Addr, flags, untilDone).start()
	p.readPID("pid")

	testutil.NewAuthority(t).IssueAs(t, filepath.Dir(files.Key), func(*x509.Certificate) {}, "127.0.0.1")
	s.AwaitLog("clients reloaded")
	network.Break()
	s.await("renewals", s.info()["renewals"]+2)

	// Without the file, the latest CA stays in force.
	noError(t, os.Remove(files.Authority))
	network.Break()
	s.await("renewals", s.info()["renewals"]+2)
	p.finish()
	p.wantExit(0)
}
