package e2e

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
)

// Scripts for bash, which the jobs of these tests combine.
const (
	// awaitPID waits until a background process has written the file "pid".
	awaitPID = "\nuntil [ -s pid ]; do sleep 0.05; done"

	// gitCache has no "&", but leaves a server in the command's process group. Its PID is in the file "pid".
	gitCache = `chmod 700 .; echo url=https://u:p@example.invalid | git credential-cache --socket "$PWD/socket" store
		grep -ls "$PWD/socke[t]" /proc/[0-9]*/cmdline | cut -d/ -f3 >pid`

	// jumpHosts leaves two proxies in the command's process group, like a shared ssh connection. Only the near one reads from
	// the daemon, and the far one is in the file "pid".
	jumpHosts = `exec 3> >(exec cat > >(echo $BASHPID >pid; exec cat)); setsid sh -c 'echo $$ >daemon; exec sleep 60' &` + awaitPID
)

// bashJob is like job, but for bash, and with a pipe as its input, as under cron.
func bashJob(t *testing.T, addr, flags, script string) *shellCommand {
	p := command(t, addr, "semctl run --sem jobs --quiet "+flags+` -- bash -c "$0"`, script)
	p.Stdin = strings.NewReader("")
	return p.withFile("worker", worker)
}

// None of these workers shows any activity.
func TestSemctlKeepsPermitUntilLeftoversHaveExited(t *testing.T) {
	t.Parallel()
	for name, script := range map[string]string{
		"a sleeper":                    `sh slow &`,
		"a writer":                     `echo data | tee >(cat; sh slow) >copy`,
		"closed output":                `sh slow >&- 2>&- &`,
		"timeout":                      `timeout 1h sh slow &`,
		"beside a server":              gitCache + `; sh slow >/dev/null 2>&1 &`,
		"beside a proxy":               `exec >/dev/null 2>&1; ` + jumpHosts + `; sh slow &`,
		"shares its input with daemon": `echo | { setsid -f sleep 60 >/dev/null 2>&1; sh slow <&0 & }`,
		"inherits the input of semctl": `exec 3<&0; setsid -f sleep 60 >/dev/null 2>&1; sh slow <&3 &`,
		"reads from another leftover":  `sh slow | cat &`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startJobServer(t)
			p := bashJob(t, s.Addr, "", script).withFile("slow", "until [ -e done ]; do sleep 0.2; done; sleep 1; touch result").start()
			if strings.Contains(script, ">pid") {
				p.readPID("pid")
			}
			p.awaitOutput(`waiting for process \d+ \(.* for up to 15m`)
			p.finish()

			s.do("SEM.ACQUIRE", "jobs", "HOLDER", "next", "WAIT", 60_000)

			if !p.hasFile("result") {
				t.Error("the work is unfinished, and the next holder has started")
			}
			if p.wantExit(0).output.Count("semctl:") != 1 {
				t.Errorf("got output %q, want one line from semctl", &p.output)
			}
		})
	}
}

// semctl must stay silent, because cron mails any output.
func TestSemctlDaemonStaysAndKeepsNoPermit(t *testing.T) {
	t.Parallel()
	for name, script := range map[string]string{
		"setsid":                       `setsid sh worker pid &` + awaitPID,
		"setsid and timeout":           `setsid timeout 300 sh worker pid &` + awaitPID,
		"a service that calls timeout": `set -m; sh -c 'timeout 300 sh worker pid; :' &` + awaitPID,
		"the credential cache of git":  gitCache,
		"the proxies of ssh":           jumpHosts,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startJobServer(t)
			p := bashJob(t, s.Addr, "", "exec >/dev/null 2>&1; "+script).start()
			pid := p.readPID("pid")

			if output := p.wantExit(0).output.String(); output != "" {
				t.Errorf("got output %q, want none", output)
			}
			if !canWork(pid) {
				t.Error("the daemon was stopped")
			}
			s.wantIdle()
		})
	}
}

// Other jobs may be using the daemon, although it shares a process group with what must end.
func TestSemctlStopsLeftoverButNotTheDaemonBesideIt(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		flags  string
		exit   int
		status int
		output string
	}{
		"a helper":   {flags: "--stop-leftovers", output: `\A\z`},
		"a failure":  {exit: 3, status: 3, output: "status 3; stopping the processes that it left behind"},
		"time limit": {flags: "--time-limit 10s", status: 124, output: "has reached its time limit of 10s"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startJobServer(t)
			script := fmt.Sprintf("exec >/dev/null 2>&1; %s; while sleep 0.02; do echo; done | sh worker helper & until [ -s helper ]; do sleep 0.05; done; exit %d", jumpHosts, tt.exit)
			p := bashJob(t, s.Addr, "--grace 200ms "+tt.flags, script).start()
			proxy := p.readPID("pid")
			helper := p.readPID("helper")

			s.do("SEM.ACQUIRE", "jobs", "HOLDER", "next", "WAIT", 60_000)

			if canWork(helper) {
				t.Error("the leftover still runs, and the next holder has started")
			}
			p.wantExit(tt.status).awaitOutput(tt.output)
			if !canWork(proxy) {
				t.Error("the daemon was stopped")
			}
		})
	}
}

func TestSemctlWaitForLeftoverCanBeEnded(t *testing.T) {
	t.Parallel()
	const script = `exec >/dev/null 2>&1
		setsid sh worker daemon &
		bash -c 'set -m; sh worker service &'
		timeout 1h sh -c 'sh worker timed; :' &
		echo | sh worker writer &`
	signal := func(sig syscall.Signal) func(*jobServer, *os.Process) {
		return func(_ *jobServer, semctl *os.Process) { semctl.Signal(sig) }
	}
	for name, tt := range map[string]struct {
		stop   func(s *jobServer, semctl *os.Process)
		status int
	}{
		"SIGTERM":          {signal(syscall.SIGTERM), 143},
		"SIGHUP":           {signal(syscall.SIGHUP), 129},
		"semctl is frozen": {signal(syscall.SIGSTOP), 76},
		"semctl is killed": {signal(syscall.SIGKILL), -1},
		"MAXHOLD":          {func(s *jobServer, _ *os.Process) { s.do("SEM.RESIZE", "jobs", 1, "MAXHOLD", 18_000) }, 76},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startJobServer(t)
			p := job(t, s.Addr, "--lease 12s --grace 1s", script).withFile("worker", worker).start()
			pids := map[string]int{}
			for _, name := range []string{"daemon", "service", "timed", "writer"} {
				pids[name] = p.readPID(name)
			}
			p.awaitOutput("waiting for process")

			tt.stop(s, p.Process)

			s.do("SEM.ACQUIRE", "jobs", "HOLDER", "next", "WAIT", 60_000)
			for name, pid := range pids {
				if got, want := canWork(pid), name == "daemon" || name == "service"; got != want {
					t.Errorf("%s runs beside the next holder: got %v, want %v", name, got, want)
				}
			}
			p.Process.Signal(syscall.SIGCONT)
			p.wantExit(tt.status)
		})
	}
}

// A permit that ends must not let unfinished work pass for a success. A declared helper has no work.
func TestSemctlStatusOfLeftoverWhenThePermitEnds(t *testing.T) {
	t.Parallel()
	for flags, status := range map[string]int{"": 76, "--stop-leftovers": 0} {
		t.Run(flags, func(t *testing.T) {
			t.Parallel()
			s := startJobServer(t)
			p := job(t, s.Addr, "--lease 12s --grace 6s "+flags, "sh worker pid & echo $$ >script"+awaitPID).withFile("worker", worker).start()
			p.readPID("pid")
			awaitDeath(t, p.readPID("script"))

			s.do("SEM.DELETE", "jobs", "FORCE")

			p.wantExit(status).awaitOutput("permit lost")
		})
	}
}

func TestSemctlTimeLimitFailsJobThatExitsCleanly(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	job(t, s.Addr, "--json --time-limit 3s", "trap 'exit 0' TERM; sleep 300 & wait").start().wantExit(124).awaitOutput(`"timeout"`)
	s.wantIdle()
}

func TestSemctlServiceOfStartScriptKeepsPermitUntilReady(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	p := service(t, s.Addr, "", "echo $$ >script; sh worker pid >/dev/null 2>&1 &").withFile("worker", worker).start()
	pid := p.readPID("pid")
	awaitDeath(t, p.readPID("script"))

	if s.do("SEM.ACQUIRE", "jobs", "HOLDER", "next", "WAIT", 3000) != nil {
		t.Fatal("the permit was released before the service was ready")
	}
	p.becomeReady()

	p.wantExit(0)
	if !canWork(pid) {
		t.Error("the service was stopped")
	}
	s.wantIdle()
}
