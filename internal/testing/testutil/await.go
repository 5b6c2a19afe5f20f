package testutil

import (
	"fmt"
	"testing"
	"time"
)

// Timeout is how long a test waits for anything that must happen. Reaching it means a hang, even on a slow machine.
const Timeout = 30 * time.Second

const minPollInterval, maxPollInterval = 100 * time.Microsecond, 5 * time.Millisecond

// Await polls until check returns nil. After Timeout, it fails the test with the last error. Call it from the test's
// goroutine.
func Await(t testing.TB, check func() error) {
	t.Helper()
	deadline := time.Now().Add(Timeout)
	for pause := minPollInterval; ; pause = min(2*pause, maxPollInterval) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("after %v: %v", Timeout, err)
		}
		time.Sleep(pause)
	}
}

// Until is like Await for a boolean condition. The description appears in the failure message.
func Until(t testing.TB, description string, check func() bool) {
	t.Helper()
	Await(t, func() error {
		if !check() {
			return fmt.Errorf("condition not met: %s", description)
		}
		return nil
	})
}

// Within repeats an attempt until it reports a duration of at most limit. One attempt of many is enough, so that a busy
// machine does not fail the test.
func Within(t testing.TB, limit time.Duration, attempt func() time.Duration) {
	t.Helper()
	Await(t, func() error {
		if took := attempt(); took > limit {
			return fmt.Errorf("took %v, want at most %v", took, limit)
		}
		return nil
	})
}
