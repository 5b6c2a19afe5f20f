package testutil

import (
	"os"
	"os/signal"
	"syscall"
)

// ResetSignals has the programs that tests start be ended by signals. A shell has what it runs in the background ignore
// some, and the programs would inherit that from the tests.
func ResetSignals() {
	for _, s := range []os.Signal{syscall.SIGINT, syscall.SIGHUP} {
		if signal.Ignored(s) {
			signal.Notify(make(chan os.Signal, 1), s) // what is caught here is not ignored there
		}
	}
}
