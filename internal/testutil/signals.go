package testutil

import (
	"os"
	"os/signal"
	"syscall"
)

// ResetSignals restores the default handling of SIGINT and SIGHUP in child processes. Tests that run in the background
// of a shell would otherwise pass on that these signals are ignored.
func ResetSignals() {
	for _, s := range []os.Signal{syscall.SIGINT, syscall.SIGHUP} {
		if signal.Ignored(s) {
			signal.Notify(make(chan os.Signal, 1), s) // exec resets a caught signal
		}
	}
}
