//go:build unix

package run

import (
	"os"
	"os/signal"
	"slices"
	"syscall"
)

// terminationSignals are the signals that ask semctl to end. They interrupt an acquire or a release. While a job
// runs, semctl forwards them to the job.
func terminationSignals() []os.Signal {
	return []os.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT}
}

// forwardedSignals are the signals that semctl passes on to the job.
func forwardedSignals() []os.Signal {
	return append(terminationSignals(), syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH, syscall.SIGALRM)
}

// notifySignals subscribes to all signals that this package handles. Signals that the parent process
// ignores, as nohup does, stay ignored.
func notifySignals() chan os.Signal {
	signals := make(chan os.Signal, 64)
	signal.Notify(signals, slices.DeleteFunc(forwardedSignals(), signal.Ignored)...)
	// Catching SIGPIPE keeps a closed stderr from killing semctl while it holds a permit.
	signal.Notify(signals, syscall.SIGCHLD, syscall.SIGCONT, syscall.SIGPIPE)
	return signals
}

// interruptible runs work and waits for it to return. If a termination signal arrives first, interruptible calls
// cancel, still waits for work, and returns that signal. Otherwise it returns 0.
func (r *Runner) interruptible(cancel, work func()) syscall.Signal {
	done := make(chan struct{})
	go func() {
		defer close(done)
		work()
	}()
	for {
		select {
		case <-done:
			return 0
		case sig := <-r.signals:
			r.ctrlC.note(sig)
			if slices.Contains(terminationSignals(), sig) {
				cancel()
				<-done
				return sig.(syscall.Signal)
			}
		}
	}
}

// signalStatus returns the exit status that shells report for a process killed by sig.
func signalStatus(sig syscall.Signal) int { return 128 + int(sig) }
