//go:build deploy && linux

package deploy

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"regexp"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// daemon keeps a server running and probes it, as the kubelet and systemd do. It is safe for concurrent use.
type daemon struct {
	pid        atomic.Int64              // of the server, or 0 between two starts
	readySince atomic.Pointer[time.Time] // nil if the latest probe has failed

	stopOnce sync.Once
	stopping chan struct{}
	signal   syscall.Signal // with which to stop; written before stopping is closed
	wg       sync.WaitGroup
}

// startDaemon runs a command in c until stop is called. readyURL answers 200 while the server is ready.
func startDaemon(c *container, command []string, readyURL string, log io.Writer) *daemon {
	d := &daemon{stopping: make(chan struct{})}
	d.wg.Go(func() {
		d.runOnce(c, command, log)
		for d.sleep(time.Second) {
			d.runOnce(c, command, log)
		}
	})
	d.wg.Go(func() {
		for d.sleep(3 * pollInterval) {
			d.probe(readyURL)
		}
		d.readySince.Store(nil)
	})
	return d
}

// runOnce returns when the server has exited.
func (d *daemon) runOnce(c *container, command []string, log io.Writer) {
	// bwrap forwards no signals, so ask it for the ID of its child.
	infoReader, infoWriter, err := os.Pipe()
	must(0, err)
	defer infoReader.Close()
	cmd := c.with("--info-fd", "3").command(command[0], command[1:]...)
	cmd.ExtraFiles = []*os.File{infoWriter}
	cmd.Stderr = log
	must(0, cmd.Start())
	infoWriter.Close()

	var info struct {
		PID int `json:"child-pid"`
	}
	must(0, json.NewDecoder(infoReader).Decode(&info))
	d.pid.Store(int64(info.PID))
	defer d.pid.Store(0)

	exited := make(chan error)
	go func() { exited <- cmd.Wait() }()
	select {
	case <-exited:
	case <-d.stopping:
		syscall.Kill(info.PID, d.signal)
		<-exited
	}
}

func (d *daemon) probe(url string) {
	client := http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get(url)
	if err == nil {
		response.Body.Close()
	}
	if err != nil || response.StatusCode != http.StatusOK {
		d.readySince.Store(nil)
		return
	}
	d.readySince.CompareAndSwap(nil, new(time.Now()))
}

// sleep returns false if the daemon is stopping.
func (d *daemon) sleep(duration time.Duration) bool {
	select {
	case <-d.stopping:
		return false
	case <-time.After(duration):
		return true
	}
}

// readyFor reports whether the server has been ready for that long, and is not stopping.
func (d *daemon) readyFor(duration time.Duration) bool {
	select {
	case <-d.stopping:
		return false
	default:
		since := d.readySince.Load()
		return since != nil && time.Since(*since) >= duration
	}
}

// stop sends a signal and waits for the server to exit. Later calls only wait.
func (d *daemon) stop(signal syscall.Signal) {
	d.stopOnce.Do(func() {
		d.signal = signal
		close(d.stopping)
	})
	d.wg.Wait()
}

// slowDisk matches an error that says something about the test's machine, and nothing about the task.
var slowDisk = regexp.MustCompile(`.*disk write stalled.*`)

// checkLog fails the test if a server has crashed, or if it has logged an error in a routine task. It prints the log
// of a test that has failed.
func checkLog(t *testing.T, name string, log *testutil.LogBuffer, routine bool) {
	testserver.CheckLog(t, name, log.String())
	if routine {
		testserver.CheckNoErrors(t, name, slowDisk.ReplaceAllString(log.String(), ""))
	}
	if t.Failed() {
		t.Logf("log of %s:\n%s", name, log)
	}
}
