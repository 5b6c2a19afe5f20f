package e2e

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// semctlPath returns the path of the binary under test.
func semctlPath(t *testing.T) string { return testserver.Build(t, "cmd/semctl") }

// semctlEnv puts semctl in the PATH and points it at addr.
func semctlEnv(t *testing.T, addr string) []string {
	env := slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "SEMCTL_") || strings.HasPrefix(v, "SEMSERVER_")
	})
	return append(env, "SEMSERVER_ADDR="+addr, "PATH="+filepath.Dir(semctlPath(t))+":"+os.Getenv("PATH"))
}

// jobServer is a semserver process. Its helpers refer to the semaphore "jobs", unless it is a result of on.
type jobServer struct {
	*testserver.Node
	t    *testing.T
	name string // the semaphore; empty for "jobs"
}

// on returns the same server, with helpers that refer to another semaphore.
func (s *jobServer) on(name string) *jobServer { return &jobServer{Node: s.Node, t: s.t, name: name} }

func (s *jobServer) semaphore() string { return cmp.Or(s.name, "jobs") }

// jobServerConfig leaves out the race detector, because the tests renew short leases while many processes run.
func jobServerConfig(flags ...string) testserver.Config {
	return testserver.Config{Flags: flags, NoRace: true}
}

// startEmptyJobServer starts a server without semaphores.
func startEmptyJobServer(t *testing.T, flags ...string) *jobServer {
	return &jobServer{Node: jobServerConfig(flags...).Start(t), t: t}
}

// startJobServer starts a server on which "jobs" has one permit.
func startJobServer(t *testing.T, flags ...string) *jobServer {
	s := startEmptyJobServer(t, flags...)
	s.do("SEM.CREATE", "jobs", 1)
	return s
}

// startJobServerOnRedis starts a server in Redis mode, without semaphores.
func startJobServerOnRedis(t *testing.T) *jobServer {
	config := jobServerConfig()
	config.Redis = redisd.Run(t).URL()
	return &jobServer{Node: config.Start(t), t: t}
}

func (s *jobServer) do(args ...any) any {
	c := s.Dial()
	defer c.Close()
	return c.MustDo(args...)
}

// occupy takes the permit, and returns a function that releases it.
func (s *jobServer) occupy() (release func()) {
	s.do("SEM.ACQUIRE", s.semaphore(), "HOLDER", "other", "PERSIST")
	return func() { s.do("SEM.RELEASE", s.semaphore(), "other") }
}

func (s *jobServer) info() map[string]int64 {
	c := s.Dial()
	defer c.Close()
	return c.Info(s.semaphore())
}

// await waits until a field of SEM.INFO is at least n.
func (s *jobServer) await(field string, n int64) {
	s.t.Helper()
	testutil.Until(s.t, fmt.Sprintf("%s reaches %d", field, n), func() bool { return s.info()[field] >= n })
}

// wantIdle checks that semctl cleaned up, and did not rely on a lease expiring.
func (s *jobServer) wantIdle() {
	s.t.Helper()
	if info := s.info(); info["in_use"]+info["waiters"]+info["expirations"] != 0 {
		s.t.Errorf("%s: got %v, want no holders, waiters or expirations", s.semaphore(), info)
	}
}

// shellCommand is a command that runs in its own temporary directory.
type shellCommand struct {
	*exec.Cmd
	t      *testing.T
	output testutil.LogBuffer // stdout and stderr
}

// command prepares a shell command line. The command replaces the shell, so it receives signals.
func command(t *testing.T, addr, line string, args ...string) *shellCommand {
	p := &shellCommand{t: t, Cmd: exec.CommandContext(t.Context(), "sh", append([]string{"-c", "exec " + line}, args...)...)}
	p.Dir = t.TempDir()
	p.Env = semctlEnv(t, addr)
	p.Stdout = &p.output
	p.Stderr = &p.output
	p.WaitDelay = 5 * time.Second
	return p
}

// job prepares "semctl run" with a shell script as the job.
func job(t *testing.T, addr, flags, script string) *shellCommand {
	return command(t, addr, "semctl run --sem jobs "+flags+` -- sh -c "$0"`, script)
}

// untilDone is a script that runs until the test calls finish.
const untilDone = `echo $$ >pid; until [ -e done ]; do sleep 0.05; done; `

func (p *shellCommand) finish() { must(os.Create(filepath.Join(p.Dir, "done"))).Close() }

func (p *shellCommand) start() *shellCommand { return must(p, p.Start()) }

func (p *shellCommand) wantExit(status int) *shellCommand {
	p.t.Helper()
	p.Wait()
	if p.ProcessState.ExitCode() != status {
		p.t.Fatalf("%q: got %v, want exit status %d\n%s", p.Args[2:], p.ProcessState, status, &p.output)
	}
	return p
}

func (p *shellCommand) awaitOutput(pattern string) {
	p.t.Helper()
	testutil.Await(p.t, func() error {
		if got := p.output.String(); !regexp.MustCompile(pattern).MatchString(got) {
			return fmt.Errorf("%q: got output %q, want a match for %s", p.Args[2:], got, pattern)
		}
		return nil
	})
}

// readInt waits until the job has written a number to a file.
func (p *shellCommand) readInt(file string) (n int) {
	p.t.Helper()
	testutil.Await(p.t, func() error {
		text, err := os.ReadFile(filepath.Join(p.Dir, file))
		if err == nil {
			n, err = strconv.Atoi(strings.TrimSpace(string(text)))
		}
		return err
	})
	return n
}

// readPID reads a process ID, and makes sure that the process does not outlive the test.
func (p *shellCommand) readPID(file string) int {
	p.t.Helper()
	pid := p.readInt(file)
	p.t.Cleanup(func() {
		if alive(pid) {
			syscall.Kill(pid, syscall.SIGKILL)
		}
	})
	return pid
}

func alive(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && !strings.Contains(string(stat), ") Z ")
}

func awaitDeath(t *testing.T, pid int) {
	t.Helper()
	testutil.Until(t, "the process exits", func() bool { return !alive(pid) })
}

// semctlOutput runs semctl, which must succeed, and returns what it has printed.
func semctlOutput(t *testing.T, addr, args string) string {
	t.Helper()
	return command(t, addr, "semctl "+args).start().wantExit(0).output.String()
}
