// Package drill has what the tests of the runbooks share between Kubernetes and systemd.
//
// A drill reads the commands of a [Runbook] from docs/operation/runbooks.md, and runs them in a [Shell]. Meanwhile, the
// clients of a [Load] work through one address. Afterwards, the load checks that the cluster has kept its state.
package drill

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// Whether a drill is a routine task, in which no request fails and no server logs an error.
const (
	Routine  = true
	Incident = false
)

const (
	// Timeout allows for several restarts in a row.
	Timeout = 4 * testutil.Timeout
	// PollInterval is the pause between two checks of a condition.
	PollInterval = 100 * time.Millisecond
)

// Path returns the absolute path of a file of the repository.
func Path(name string) string {
	root, err := testserver.RepositoryRoot()
	if err != nil {
		panic(err)
	}
	return filepath.Join(root, name)
}

// Output returns the standard output of a command. The error includes its standard error.
func Output(cmd *exec.Cmd) (string, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return string(out), fmt.Errorf("%w: %s", err, &stderr)
	}
	return string(out), nil
}

// Await is like testutil.Await, with the longer Timeout. It checks once a second, so check may start a program.
func Await(t *testing.T, check func() error) {
	t.Helper()
	deadline := time.Now().Add(Timeout)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) {
			t.Fatalf("after %v: %v", Timeout, err)
		}
		time.Sleep(time.Second)
	}
}

// WaitUntil is like testutil.Until, with the longer Timeout. Any goroutine may call it.
func WaitUntil(description string, check func() bool) error {
	deadline := time.Now().Add(Timeout)
	for !check() {
		if time.Now().After(deadline) {
			return fmt.Errorf("timed out waiting until %s", description)
		}
		time.Sleep(PollInterval)
	}
	return nil
}

// slowDisk matches an error that says something about the test's machine, and nothing about the task.
var slowDisk = regexp.MustCompile(`.*disk write stalled.*`)

// CheckLog fails the test if a server has crashed, or if it has logged an error in a routine task. It prints the log
// of a test that has failed.
func CheckLog(t *testing.T, name string, log *testutil.LogBuffer, routine bool) {
	testserver.CheckLog(t, name, log.String())
	if routine {
		testserver.CheckNoErrors(t, name, slowDisk.ReplaceAllString(log.String(), ""))
	}
	if t.Failed() {
		t.Logf("log of %s:\n%s", name, log)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
