//go:build unix

package run

import (
	"context"
	"errors"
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
	Client    client.Config
	Semaphore string
	Options   []client.Option // for Acquire
	Wait      time.Duration   // repeats the Wait in Options, for progress reports
	Capacity  int64           // repeats the Capacity in Options, for the capacity warning; 0 if there is none
	Group     string          // repeats the Group in Options, for progress reports
	HasCost   bool            // Options has a Cost, so the job gets a file for its real cost
	Takeover  bool            // Options has Takeover, so another process may have worked under the same grant
	AtLeast   time.Duration   // minimum time to hold the permit, counted from the grant

	OnLost OnLost
	Signal syscall.Signal // the stop signal
	Grace  time.Duration  // from the stop signal to SIGKILL; 0 for the default; capped at MaxGrace

	JSON  bool // report events as JSON
	Quiet bool // do not report the queue position
}

// Runner acquires one permit and runs one job. Until it is closed, it handles the signals of the
// whole process. It is not safe for concurrent use.
type Runner struct {
	cfg     Config
	client  *client.Client
	report  *reporter
	signals chan os.Signal

	acquired        atomic.Bool    // Acquire has returned; read by the client's goroutines
	capacityChecked bool           // checkCapacity has finished, and need not ask again
	capacityCheck   sync.WaitGroup // the call of checkCapacity that runs alongside the job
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
	r.report = newReporter(cfg.Semaphore, cfg.JSON)
	r.signals = notifySignals()
	return r, nil
}

// Close disconnects and writes pending events. It does not release a permit returned by Acquire.
func (r *Runner) Close() {
	r.capacityCheck.Wait()
	_ = r.client.Close()
	r.report.close()
	signal.Stop(r.signals)
}

// Run runs a command under a permit, and returns the exit status for semctl. An error means that the command did
// not start. If that error comes from [client.Client.Acquire], the status is 0, and the caller derives one from
// the error.
func (r *Runner) Run(args []string) (status int, err error) {
	path, err := exec.LookPath(args[0])
	switch {
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EISDIR):
		return StatusCannotRun, err
	case err != nil:
		return StatusNotFound, err
	}

	p, status, err := r.Acquire()
	if p == nil {
		return status, err
	}

	releaseAt := time.Now().Add(r.cfg.AtLeast)
	costFile := r.createCostFile()
	status, err = r.supervise(p, path, args, jobEnv(p, costFile))
	r.settle(p, costFile)
	if err != nil {
		r.refund(p)
		releaseAt = time.Now() // the command did not run, so ignore AtLeast and let another machine try
	}
	r.release(p, releaseAt)
	return status, err
}

// release releases the permit now, or lets it expire at a later time, and reports the result.
func (r *Runner) release(p *client.Permit, at time.Time) {
	if !p.Held() {
		return
	}

	warned := make(chan struct{})
	warning := time.AfterFunc(max(0, time.Until(at))+warnAfter, func() {
		defer close(warned)
		r.report.printf(event{Event: "releasing"}, "still trying to release the permit")
	})
	err := r.releaseUnlessInterrupted(p, at)
	if !warning.Stop() {
		<-warned // the warning has begun, and must finish before Close shuts down the reporter
	}

	// With FailOpen, ReleaseAt returns nil for a lease that ran out during an outage. Report that loss anyway.
	if err == nil && isLoss(p.Err()) {
		err = p.Err()
	}
	switch {
	case err == nil:
		r.report.emit(event{Event: "released", RemainingMS: max(0, time.Until(at)).Milliseconds()})
	case isLoss(err):
		r.report.lost(err)
	default:
		r.report.printf(event{Event: "unreleased", Error: err.Error()}, "%v; the permit stays held until its lease expires", err)
	}
}

// releaseUnlessInterrupted calls ReleaseAt. If one of terminationSignals arrives meanwhile, it closes the client, which
// makes ReleaseAt give up.
func (r *Runner) releaseUnlessInterrupted(p *client.Permit, at time.Time) error {
	// Discard the signals that are already pending. They were meant for the job, and must not interrupt the
	// release.
	for len(r.signals) > 0 {
		<-r.signals
	}

	var err error
	release := func() { err = p.ReleaseAt(context.Background(), at) }
	abort := func() { _ = r.client.Close() }
	sig := interruptible(r.signals, abort, release)
	if sig != 0 && err != nil {
		return errors.New("interrupted")
	}
	return err
}

func isLoss(err error) bool {
	_, ok := errors.AsType[*client.LostError](err)
	return ok
}
