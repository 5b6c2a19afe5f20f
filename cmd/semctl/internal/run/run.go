//go:build unix

package run

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/semserver/semserver/client"
)

// Exit statuses that replace the job's own.
const (
	StatusLost      = 76  // the job was stopped because its permit ended
	StatusTimedOut  = 124 // the job was stopped because it did not end, or get ready, in time; as in timeout(1)
	StatusCannotRun = 126 // as in shells
	StatusNotFound  = 127 // as in shells
)

// OnLost is the policy for a job whose permit is lost or about to expire.
type OnLost string

// The policies. Only Kill guarantees that the job ends before its lease does.
const (
	Kill   OnLost = "kill"   // send the stop signal, and SIGKILL after the grace period
	Signal OnLost = "signal" // send only the stop signal
	Keep   OnLost = "keep"   // let the job run
)

// Config configures a Runner.
type Config struct {
	Client   client.Config
	Limits   []Limit         // at least one, in the order in which to acquire them
	Options  []client.Option // for each Acquire; the Runner adds those that follow from the other fields
	Wait     time.Duration   // maximum time in all queues together
	Group    string          // repeats the Group in Options, for progress reports
	HasCost  bool            // Options has a Cost, so the job gets a file for its real cost
	Takeover bool            // Options has Takeover, so another process may have worked under the same grant
	AtLeast  time.Duration   // minimum time to hold the permits, counted from the last grant

	TimeLimit     time.Duration // for the command and its leftovers together; 0 limits only the leftovers
	StopLeftovers bool          // the leftovers of a success are helpers, so stop them instead of waiting

	// UntilReady, if not nil, makes the job a service, which holds the permits only until this probe succeeds.
	UntilReady   *Probe
	ReadyTimeout time.Duration // the service is stopped if it is not ready this long after its start

	FailOpen      bool          // start the job without a permit if no server is available
	FailOpenDelay time.Duration // maximum random sleep before such a start

	OnLost OnLost
	Signal syscall.Signal // the stop signal
	Grace  time.Duration  // from the stop signal to SIGKILL; 0 for the default; capped at MaxGrace

	JSON  bool // report events as JSON
	Quiet bool // do not report the queue position
}

// Runner acquires the permits for one job, and runs it. Until it is closed, it handles the signals of the
// whole process. It is not safe for concurrent use.
type Runner struct {
	cfg     Config
	client  *client.Client
	output  *output
	report  *reporter // for problems of the job as a whole; it names the first semaphore
	signals chan os.Signal
	ctrlC   ctrlC

	// The client's goroutines read these two.
	awaited    atomic.Pointer[claim]     // the claim that is being acquired, or nil
	retryUntil atomic.Pointer[time.Time] // the end of the wait; nil until a server has answered, and with FailOpen

	capacityChecks sync.WaitGroup // the calls of checkCapacity that run in the background
}

// New returns a Runner, or an error if cfg.Client is invalid. The caller must close it.
func New(cfg Config) (*Runner, error) {
	r := &Runner{cfg: cfg}
	cfg.Client.OnOutage = r.reportOutage
	c, err := client.New(cfg.Client)
	if err != nil {
		return nil, err
	}

	r.client = c
	r.output = newOutput(cfg.JSON)
	r.report = r.output.reporter(cfg.Limits[0].Name)
	r.signals = notifySignals()
	return r, nil
}

// Close disconnects and writes pending events. After Ctrl-C, it ends this process.
func (r *Runner) Close() {
	r.disconnect()
	r.output.close()
	signal.Stop(r.signals)
	r.ctrlC.passOn()
}

// disconnect closes the client. It is idempotent.
func (r *Runner) disconnect() {
	r.capacityChecks.Wait()
	_ = r.client.Close()
}

// Run runs a command under the permits, and returns the exit status for semctl. An error means that the command did
// not start. With an [*AcquireError], the status is 0, and the caller derives one from the error.
func (r *Runner) Run(args []string) (status int, err error) {
	path, err := exec.LookPath(args[0])
	switch {
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EISDIR):
		return StatusCannotRun, err
	case err != nil:
		return StatusNotFound, err
	}

	held, status, err := r.acquire()
	if held == nil {
		return status, err
	}

	releaseAt := time.Now().Add(r.cfg.AtLeast)

	if status, err := r.checkNotReady(); status != 0 {
		r.endAll(held, r.abandon)
		return status, err
	}

	costFile := r.createCostFile()
	release := &ending{work: func(ctx context.Context) {
		r.settle(held, costFile)
		held.end(ctx, func(ctx context.Context, c *claim) { c.release(ctx, releaseAt) })
		r.disconnect() // a service runs on, and has no more use for a server
	}}

	status, err = r.supervise(held, path, args, jobEnv(held.permits(), costFile), release.start)
	if err != nil {
		r.settle(held, costFile)
		r.endAll(held, r.abandon) // the command did not run, so ignore AtLeast and let another machine try
		return status, err
	}

	r.finish(release)
	return status, nil
}

// checkNotReady returns an exit status if a service must not start, and otherwise 0. If its probe succeeds before it has
// started, that answer would release the permits at once. Call it after the wait, during which a predecessor may still run.
func (r *Runner) checkNotReady() (status int, err error) {
	probe := r.cfg.UntilReady
	if probe == nil {
		return 0, nil
	}

	var answers bool
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	sig := r.interruptible(cancel, func() { answers = probe.try(ctx) == nil })
	if sig != 0 {
		return signalStatus(sig), nil
	}
	if answers {
		return StatusCannotRun, fmt.Errorf(
			"another process already answers at %s; stop it, or give --until-ready the command's own address", probe)
	}
	return 0, nil
}
