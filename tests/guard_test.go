package tests

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/tests/internal/node"
	"github.com/semserver/semserver/tests/internal/resp"
)

// guardScript is the shell example in docs/clients.md.
const guardScript = "../examples/guard.sh"

// guardLease replaces the script's lease of 30 s.
const guardLease = 6 * time.Second

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// guard runs a copy of the script against its own node, with a capacity of 1.
type guard struct {
	*testing.T
	admin  *client
	dir    string // its scripts and what they write
	script *exec.Cmd
	out    strings.Builder
}

// newGuard prepares the script to run a shell command. While the file $FOLDER/broken exists, redis-cli fails.
func newGuard(t *testing.T, command string) *guard {
	t.Helper()
	n := start(t)
	g := &guard{T: t, admin: dial(t, n), dir: t.TempDir()}
	g.admin.Want("OK", "SEM.CREATE", "loader", 1)
	port, err := resp.Port(n.Addr)
	if err != nil {
		t.Fatal(err)
	}
	g.write("guard.sh", read(t, guardScript))
	g.edit("lease=30", fmt.Sprintf("lease=%.0f", guardLease.Seconds()))
	cli, err := exec.LookPath("redis-cli")
	if err != nil {
		t.Fatal(err)
	}
	g.write("redis-cli", fmt.Sprintf("#!/bin/sh\n[ ! -e %s/broken ] || { echo >>%[1]s/failures; exit 1; }\nexec %s \"$@\"\n", g.dir, cli))
	g.script = exec.Command("sh", filepath.Join(g.dir, "guard.sh"), "sh", "-c", command)
	g.script.Env = append(os.Environ(), "FOLDER="+g.dir, "PATH="+g.dir+":"+os.Getenv("PATH"),
		fmt.Sprintf("REDISCLI=redis-cli -h 127.0.0.1 -p %d", port))
	g.script.Stdout, g.script.Stderr = &g.out, &g.out
	// A child that outlives the script may keep its output open.
	g.script.WaitDelay = time.Second
	return g
}

// edit replaces text in the copy of the script.
func (g *guard) edit(from, to string) {
	g.Helper()
	text := read(g.T, filepath.Join(g.dir, "guard.sh"))
	if !strings.Contains(text, from) {
		g.Fatalf("%s does not contain %q", guardScript, from)
	}
	g.write("guard.sh", strings.ReplaceAll(text, from, to))
}

func (g *guard) write(name, text string) {
	g.Helper()
	if err := os.WriteFile(filepath.Join(g.dir, name), []byte(text), 0o755); err != nil {
		g.Fatal(err)
	}
}

func (g *guard) launch() {
	g.Helper()
	if err := g.script.Start(); err != nil {
		g.Fatal(err)
	}
	g.Cleanup(func() { _ = g.script.Process.Kill() }) // it has ended unless the test failed
}

// status waits for the script and returns its exit status.
func (g *guard) status() int {
	g.Helper()
	err := g.script.Wait()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) && !errors.Is(err, exec.ErrWaitDelay) {
		g.Fatal(err)
	}
	return g.script.ProcessState.ExitCode()
}

// awaitJob waits until the job has written its process ID, and returns it.
func (g *guard) awaitJob() int {
	g.Helper()
	var pid int
	testutil.Await(g.T, func() error {
		text, err := os.ReadFile(filepath.Join(g.dir, "job"))
		if err != nil {
			return fmt.Errorf("job: %w", err)
		}
		pid, err = strconv.Atoi(strings.TrimSpace(string(text)))
		return err
	})
	g.Cleanup(func() {
		if running(pid) {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	})
	return pid
}

// endlessJob runs until it is killed.
const endlessJob = `echo $$ >"$FOLDER/job.new"; mv "$FOLDER/job.new" "$FOLDER/job"; exec sleep 1000`

// running reports whether a process exists and is not a zombie.
func running(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && !strings.Contains(string(stat), ") Z ")
}

func (g *guard) awaitExit(pid int) {
	g.Helper()
	testutil.Await(g.T, func() error {
		if running(pid) {
			return fmt.Errorf("the job %d still runs", pid)
		}
		return nil
	})
}

// wantReleased checks that the semaphore has no holders and no waiters.
func (g *guard) wantReleased() {
	g.Helper()
	if err := g.admin.CheckUsage("loader", 0, 1, 0); err != nil {
		g.Errorf("after the script: %v", err)
	}
}

func TestGuardPassesOnInputOutputAndStatus(t *testing.T) {
	t.Parallel()
	g := newGuard(t, "cat; exit 7")
	g.script.Stdin = strings.NewReader("rows\n")
	g.launch()

	if got := g.status(); got != 7 {
		t.Errorf("status: got %d, want 7", got)
	}
	if got := g.out.String(); got != "rows\n" {
		t.Errorf("output: got %q, want the input", got)
	}
	g.wantReleased()
	if i := g.admin.Info("loader"); i["grants_immediate"] != 1 || i["expirations"] != 0 {
		t.Errorf("SEM.INFO: got %v, want one grant and no expiry", i)
	}
}

func TestGuardGivesUpWithoutAPermit(t *testing.T) {
	t.Parallel()
	g := newGuard(t, "echo ran")
	g.admin.Acquire("loader", "HOLDER", "other", "PERSIST")
	g.edit("WAIT 60000", "WAIT 100")
	g.launch()

	if got := g.status(); got != 75 || !strings.Contains(g.out.String(), "no permit") {
		t.Errorf("got status %d and %q, want 75 and the reason", got, g.out.String())
	}
	g.admin.Want(1, "SEM.RELEASE", "loader", "other")
	g.wantReleased()
}

func TestGuardNamesTheServerThatItCannotReach(t *testing.T) {
	t.Parallel()
	g := newGuard(t, "echo ran")
	addr, err := node.FreeAddrOn("127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	_, port, _ := strings.Cut(addr, ":")
	g.script.Env = append(g.script.Env, "REDISCLI=redis-cli -p "+port)
	g.launch()

	if got := g.status(); got != 75 || !strings.Contains(g.out.String(), "cannot connect with: redis-cli -p "+port) {
		t.Errorf("got status %d and %q, want 75 and the redis-cli command", got, g.out.String())
	}
}

func TestGuardPrintsUsage(t *testing.T) {
	t.Parallel()
	out, err := exec.Command("sh", guardScript).CombinedOutput()
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != 64 || !strings.HasPrefix(string(out), "usage: ") {
		t.Errorf("got %v and %q, want status 64 and the usage", err, out)
	}
}

func TestGuardStopsJobAndReleasesOnSignal(t *testing.T) {
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP} {
		t.Run(signal.String(), func(t *testing.T) {
			t.Parallel()
			g := newGuard(t, endlessJob)
			g.launch()
			pid := g.awaitJob()

			if err := g.script.Process.Signal(signal); err != nil {
				t.Fatal(err)
			}

			if got := g.status(); got != 128+int(syscall.SIGTERM) {
				t.Errorf("status: got %d, want that of a job that SIGTERM ended", got)
			}
			if running(pid) {
				t.Error("the job outlived the script")
			}
			g.wantReleased()
			if i := g.admin.Info("loader"); i["releases"] != 1 {
				t.Errorf("releases: got %d, want 1", i["releases"])
			}
		})
	}
}

// After the signal, the job keeps running for longer than one lease.
func TestGuardHoldsThePermitUntilTheJobHasEnded(t *testing.T) {
	t.Parallel()
	g := newGuard(t, `trap 'stop=1' TERM; stop=; echo $$ >"$FOLDER/job.new"; mv "$FOLDER/job.new" "$FOLDER/job"
		until [ "$stop" ]; do sleep 1; done; sleep 8`)
	g.launch()
	pid := g.awaitJob()
	if err := g.script.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}

	testutil.Await(t, func() error {
		held := g.admin.Info("loader")["in_use"] == 1
		switch {
		case !running(pid):
			return nil
		case !held && running(pid):
			t.Fatal("the permit was free while the job still ran")
		}
		return errors.New("the job still runs")
	})
	if got := g.status(); got != 0 {
		t.Errorf("status: got %d, want the job's", got)
	}
	g.wantReleased()
	if i := g.admin.Info("loader"); i["expirations"] != 0 || i["renewals"] < 3 {
		t.Errorf("SEM.INFO: got %v, want no expiry and several renewals", i)
	}
}

func TestGuardStopsWaitingOnSignal(t *testing.T) {
	t.Parallel()
	g := newGuard(t, "echo ran")
	g.admin.Acquire("loader", "HOLDER", "other", "PERSIST")
	g.launch()
	awaitWaiters(t, g.admin, "loader", 1)

	if err := g.script.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}

	if got := g.status(); got != 128+int(syscall.SIGTERM) || g.out.Len() != 0 {
		t.Errorf("got status %d and %q, want 143 and nothing", got, g.out.String())
	}
	awaitWaiters(t, g.admin, "loader", 0)
	g.admin.Want(1, "SEM.RELEASE", "loader", "other")
	g.wantReleased()
}

func TestGuardRenewsAfterTheWaitBeforeTheJob(t *testing.T) {
	t.Parallel()
	g := newGuard(t, endlessJob)
	g.admin.Acquire("loader", "HOLDER", "other", "PERSIST")
	g.launch()
	awaitWaiters(t, g.admin, "loader", 1)
	g.admin.Want(1, "SEM.RELEASE", "loader", "other")

	pid := g.awaitJob()

	if i := g.admin.Info("loader"); i["grants_waited"] != 1 || i["renewals"] < 1 {
		t.Errorf("SEM.INFO: got %v, want a grant from the queue and a renewal", i)
	}
	if err := g.script.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	g.status()
	g.awaitExit(pid)
	g.wantReleased()
}

func TestGuardThatIsKilledKeepsThePermitForOneLease(t *testing.T) {
	t.Parallel()
	g := newGuard(t, endlessJob)
	g.launch()
	g.awaitJob()

	if err := g.script.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	g.status()

	killed := time.Now()
	if err := g.admin.CheckUsage("loader", 1, 0, 0); err != nil {
		t.Error(err)
	}
	g.admin.Acquire("loader", "HOLDER", "next", "WAIT", 60000)
	if took := time.Since(killed); took > guardLease+time.Second+slowMachineDelay {
		t.Errorf("the permit was free after %v, want it within the lease of %v", took, guardLease)
	}
	if i := g.admin.Info("loader"); i["expirations"] != 1 {
		t.Errorf("expirations: got %d, want 1", i["expirations"])
	}
}

func TestGuardRetriesAFailedRenewal(t *testing.T) {
	t.Parallel()
	g := newGuard(t, endlessJob)
	g.launch()
	pid := g.awaitJob()
	renewals := g.admin.Info("loader")["renewals"]
	g.write("broken", "")
	testutil.Await(t, func() error {
		_, err := os.Stat(filepath.Join(g.dir, "failures"))
		return err
	})
	if err := os.Remove(filepath.Join(g.dir, "broken")); err != nil {
		t.Fatal(err)
	}

	testutil.Await(t, func() error {
		if got := g.admin.Info("loader")["renewals"]; got <= renewals {
			return fmt.Errorf("renewals: got %d, want more than %d", got, renewals)
		}
		return nil
	})

	if !running(pid) {
		t.Error("the job was ended by a failed call")
	}
	if err := g.script.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	g.status()
	g.wantReleased()
}

func TestGuardStopsJobBeforeLeaseExpires(t *testing.T) {
	t.Parallel()
	g := newGuard(t, endlessJob)
	g.launch()
	pid := g.awaitJob()

	g.write("broken", "")

	g.awaitExit(pid)
	if err := g.admin.CheckUsage("loader", 1, 0, 0); err != nil {
		t.Errorf("the lease expired before the job exited: %v", err)
	}
	if got := g.status(); got != 128+int(syscall.SIGTERM) || !strings.Contains(g.out.String(), "lost") {
		t.Errorf("got status %d and %q, want 143 and the reason", got, g.out.String())
	}
}

func TestGuardStopsJobWhenPermitIsLost(t *testing.T) {
	t.Parallel()
	g := newGuard(t, endlessJob)
	g.edit("lease=6", "lease=12")
	g.launch()
	pid := g.awaitJob()
	began := time.Now()
	holders := g.admin.MustDo("SEM.HOLDERS", "loader").([]any)[1].([]any)
	holder := holders[0].([]any)[0]

	g.admin.Want(1, "SEM.RELEASE", "loader", holder)

	if got := g.status(); got != 128+int(syscall.SIGTERM) || running(pid) {
		t.Errorf("got status %d and a job that runs: %v, want 143 and none", got, running(pid))
	}
	// The first renewal is due after 4 s; without its answer the job would go on for 10 s.
	if took := time.Since(began); took > 8*time.Second {
		t.Errorf("the job went on for %v, want it ended by the next renewal", took)
	}
	g.wantReleased()
}
