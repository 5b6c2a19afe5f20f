package testutil

import (
	"fmt"
	"testing"
	"time"
)

// Patience is how long a test waits for what must happen. It is far beyond what anything needs: when it
// is over, something hangs.
const Patience = 30 * time.Second

// Between two looks at a condition there is least at first, for what comes true at once, and twice as much each time.
const least, most = 100 * time.Microsecond, 5 * time.Millisecond

// Await looks until holds returns nil, and ends the test with its last error when Patience is over. It
// must be called by the goroutine of the test.
func Await(t testing.TB, holds func() error) {
	t.Helper()
	deadline := time.Now().Add(Patience)
	for pause := least; ; pause = min(2*pause, most) {
		err := holds()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("after %v: %v", Patience, err)
		}
		time.Sleep(pause)
	}
}

// Until is Await for a condition that is true or not; what names it.
func Until(t testing.TB, what string, holds func() bool) {
	t.Helper()
	Await(t, func() error {
		if !holds() {
			return fmt.Errorf("it never came true: %s", what)
		}
		return nil
	})
}
