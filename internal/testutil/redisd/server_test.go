package redisd

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/semserver/semserver/internal/testutil/resptest"
)

const (
	parentEnv = "REDISD_TEST_PARENT"
	// silence is how long a test waits to confirm that no reply arrives.
	silence = 100 * time.Millisecond
)

func TestMain(m *testing.M) {
	if os.Getenv(parentEnv) != "" {
		runParent()
	}
	goleak.VerifyTestMain(m)
}

// runParent is the process that TestServerExitsWithTestProcess kills.
func runParent() {
	s, err := New(os.Getenv(parentEnv))
	if err == nil {
		err = s.Start()
	}
	fmt.Fprintln(os.Stdout, s.Pid(), err)
	select {}
}

func do(t *testing.T, s *Server, args ...any) string {
	t.Helper()
	got, err := s.Do(args...)
	if err != nil {
		t.Fatalf("%v: got %v, want a reply\n%s", args, err, s.Log())
	}
	return fmt.Sprint(got)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestRestart(t *testing.T) {
	s := Run(t, Durable()...)
	do(t, s, "SET", "a", "1")

	must(t, s.Restart())
	if got := do(t, s, "GET", "a"); got != "1" {
		t.Errorf("after a restart: got %q, want 1", got)
	}
	must(t, s.RestartEmpty())
	if got := do(t, s, "EXISTS", "a"); got != "0" {
		t.Errorf("after an empty restart: got %q, want 0", got)
	}
}

func TestServersDoNotShareAnAddress(t *testing.T) {
	a, b := Run(t), Run(t)

	do(t, a, "SET", "a", "1")

	if got := do(t, b, "EXISTS", "a"); got != "0" || a.Addr == b.Addr {
		t.Errorf("got %s at %s and %s, want two servers", got, a.Addr, b.Addr)
	}
}

func TestPauseAndResume(t *testing.T) {
	s := Run(t)
	c, err := resptest.Dial(s.Addr)
	must(t, err)
	defer c.Close()

	must(t, s.Pause())
	must(t, c.Send("PING"))
	if !c.Silent(silence) {
		t.Error("while paused: got an answer, want none")
	}
	must(t, s.Resume())

	if got, err := c.Receive(timeout); err != nil || got != resptest.Simple("PONG") {
		t.Errorf("after Resume: got %v, %v, want PONG", got, err)
	}
}

func TestStartErrorIncludesLog(t *testing.T) {
	s, err := New(t.TempDir(), "--maxmemory-policy", "nonsense")
	must(t, err)

	if err := s.Start(); err == nil || !strings.Contains(err.Error(), "maxmemory-policy") {
		t.Errorf("got %v, want the setting named", err)
	}
}

func TestServerExitsWithTestProcess(t *testing.T) {
	c := exec.Command(os.Args[0])
	c.Env = append(os.Environ(), parentEnv+"="+t.TempDir())
	out, err := c.StdoutPipe()
	must(t, err)
	must(t, c.Start())
	buf := make([]byte, 100)
	n, err := out.Read(buf)
	must(t, err)
	pid, err := strconv.Atoi(strings.Fields(string(buf[:n]))[0])
	must(t, err)

	must(t, c.Process.Kill())
	_ = c.Wait()

	must(t, waitFor("the server to exit", func() bool { return exited(pid) }))
}

// exited reports whether a process is gone or a zombie.
func exited(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ESRCH) || strings.Contains(string(stat), ") Z ")
}

func TestSentinelFailover(t *testing.T) {
	s := RunSentinels(t)
	old, err := s.Leader()
	must(t, err)
	do(t, old, "SET", "a", "1")
	do(t, old, "WAIT", "2", "0")

	old.Kill()
	must(t, s.Moved(old))

	now, err := s.Leader()
	must(t, err)
	if got := do(t, now, "GET", "a"); got != "1" {
		t.Errorf("at the new master: got %q, want 1", got)
	}
	must(t, waitFor("a forced failover", func() bool { return s.Failover() == nil }))
}

func TestSentinelKeepsWorkingAfterAStall(t *testing.T) {
	w := RunSentinels(t).Watchers[0]
	must(t, w.Pause())
	time.Sleep(2500 * time.Millisecond)
	must(t, w.Resume())

	time.Sleep(500 * time.Millisecond) // for its timer, which notices the stall
	if got := w.Field("sentinel_tilt"); got != "0" {
		t.Errorf("sentinel_tilt: got %q, want 0", got)
	}
}

func TestClusterReshardAndFailover(t *testing.T) {
	c := RunCluster(t)
	from, err := c.Owner("{a}1")
	must(t, err)
	for i := range 25 {
		do(t, from, "SET", fmt.Sprintf("{a}%d", i), i)
	}
	to := c.Servers[0]
	if to == from {
		to = c.Servers[1]
	}
	slot, err := c.Slot("{a}1")
	must(t, err)

	must(t, c.Reshard(slot, to))

	if now, err := c.Owner("{a}1"); now != to || err != nil {
		t.Fatalf("owner after resharding: got %v, %v, want %s", now, err, to.Addr)
	}
	if got := do(t, to, "GET", "{a}24"); got != "24" {
		t.Errorf("a key that moved: got %q, want 24", got)
	}
	to.Kill()
	must(t, c.Moved("{a}1", to))
	now, err := c.Owner("{a}1")
	must(t, err)
	if got := do(t, now, "GET", "{a}24"); got != "24" {
		t.Errorf("after a failover: got %q, want 24", got)
	}
}
