package testutil

import (
	"os"
	"os/exec"
	"testing"
)

const inBackground = "SEMSERVER_TEST_IN_BACKGROUND"

// TestResetSignals runs itself again with the signals ignored.
func TestResetSignals(t *testing.T) {
	if os.Getenv(inBackground) == "" {
		again := exec.Command("sh", "-c", `trap '' INT HUP; exec "$0" -test.run="$1"`, os.Args[0], t.Name())
		again.Env = append(os.Environ(), inBackground+"=yes")
		if out, err := again.CombinedOutput(); err != nil {
			t.Fatalf("in the background: %v\n%s", err, out)
		}
		return
	}
	ResetSignals()
	for _, signal := range []string{"INT", "HUP"} {
		out, err := exec.Command("sh", "-c", "kill -"+signal+" $$; echo lives").Output()
		if err == nil || len(out) > 0 {
			t.Errorf("after SIG%s: got %q, %v, want the child to be killed", signal, out, err)
		}
	}
}
