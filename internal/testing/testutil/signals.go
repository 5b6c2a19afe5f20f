package testutil

import (
	"os"
	"os/signal"
	"syscall"
)

// ResetSignals restores the default handling of SIGINT and SIGHUP in child processes. If the tests run as a background
// job that ignores these signals, their children would otherwise ignore them too.
func ResetSignals() {
	for _, s := range []os.Signal{syscall.SIGINT, syscall.SIGHUP} {
		if signal.Ignored(s) {
			signal.Notify(make(chan os.Signal, 1), s) // exec resets a caught signal
		}
	}
}
