package semtest

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"go.uber.org/goleak"

	"github.com/semserver/semserver/semaphore"
)

// flaw names a fault that is built into the naive backend on purpose; empty: none.
type flaw string

// flawVariable tells a second run of this test binary which flaw to try.
const flawVariable = "SEMTEST_FLAW"

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestNaiveBackendConforms runs in virtual time. In real time, a stalled machine would hide a lease that ends early.
func TestNaiveBackendConforms(t *testing.T) {
	bounds := Bounds{Capacity: semaphore.MaxCapacity, Permits: semaphore.MaxCapacity}
	for _, c := range slices.Concat(serialCases(), detachCases(), parallelCases()) {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNaive(flaw(os.Getenv(flawVariable)))
				defer n.close()
				c.run(&sem{T: t, backend: n, bounds: bounds, key: t.Name()})
			})
		})
	}
}

// TestFlawsAreFound runs single cases against backends with a fault, each of which they must find.
func TestFlawsAreFound(t *testing.T) {
	for found, f := range map[string]flaw{
		"ExpiryServesTheQueueWithoutTraffic": "leases end early",
		"LeaseStartsAtTheGrant":              "leases start at the request",
		"SmallRequestsDoNotOvertake":         "small requests overtake",
		"RevokeChecksTheTicket":              "revoke ignores the ticket",
		"ForcedDeleteRejectsWaiters":         "tokens restart with the semaphore",
		"RepeatKeepsTheQueuePosition":        "a repeat keeps the older lease",
		"ConcurrentRepeatsTakeOnePermit":     "a repeat takes another permit",
		"CancelRequestRemovesTheWaiter":      "cancel answers 1 without a waiter",
		"GrowServesTheQueue":                 "resize does not serve the queue",
		"DetachedWaiterCanRetry":             "a detached waiter loses its holder ID",
	} {
		t.Run(string(f), func(t *testing.T) {
			t.Parallel()
			again := exec.Command(os.Args[0], "-test.run=^TestNaiveBackendConforms$/^"+found+"$", "-test.timeout=2m")
			again.Env = append(os.Environ(), flawVariable+"="+string(f))
			out, err := again.CombinedOutput()
			if err == nil || !strings.Contains(string(out), "--- FAIL: TestNaiveBackendConforms/"+found) {
				t.Errorf("%s passed with a backend where %s:\n%s", found, f, out)
			}
		})
	}
}
