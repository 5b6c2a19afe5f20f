package run

import (
	"os/exec"
	"syscall"
	"testing"
)

func TestScopeSparesProcessThatReusesAPID(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "sleep", "1000")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	earlier, exists := readProcess(cmd.Process.Pid)
	if !exists {
		t.Fatal("the process is not in the table")
	}
	earlier.start--

	// The PID was reused between two searches, or between a search and its signal.
	s := scope{Marker: "absent=1", known: map[int]uint64{earlier.pid: earlier.start}}
	s.kill()
	signalStrays([]stray{{earlier, earlier.pid}}, syscall.SIGKILL, map[int]bool{})

	cmd.Process.Signal(syscall.SIGTERM)
	cmd.Wait()
	if got := cmd.ProcessState.Sys().(syscall.WaitStatus).Signal(); got != syscall.SIGTERM {
		t.Errorf("the process was %v, want it to survive until SIGTERM", got)
	}
}
