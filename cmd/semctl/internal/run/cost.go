//go:build unix

package run

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// maxCostFileBytes limits how much of a cost file semctl reads. It is far more than a number needs.
const maxCostFileBytes = 256

// createCostFile creates the file to which the job can write its real cost. The caller must pass it to settle. It
// returns nil if the request has no cost. It also does after a failure, which need not stop the job.
//
// The file gets its own directory. The job may replace it, and other users must not. They may enter that directory, so
// that a job can hand the file to the user to which it changes.
func (r *Runner) createCostFile() *os.File {
	if !r.cfg.HasCost {
		return nil
	}

	dir, err := os.MkdirTemp("", "semctl-cost-")
	if err != nil {
		r.reportUnsettled(err)
		return nil
	}
	_ = os.Chmod(dir, 0o711) // most jobs do not need it
	file, err := os.OpenFile(filepath.Join(dir, "cost"), os.O_CREATE|os.O_RDONLY, 0o600)
	if err != nil {
		_ = os.Remove(dir)
		r.reportUnsettled(err)
		return nil
	}
	return file
}

// settle passes the cost that the job has written, if any, to all permits. It removes the file.
func (r *Runner) settle(held claims, file *os.File) {
	if file == nil {
		return
	}
	content, err := readCostFile(file)
	_ = file.Close()
	_ = os.RemoveAll(filepath.Dir(file.Name()))
	if err != nil {
		r.reportUnsettled(err)
		return
	}

	text := strings.TrimSpace(string(content))
	if text == "" {
		return
	}
	cost, err := strconv.ParseInt(text, 10, 64)
	if err != nil || cost < 0 {
		r.reportUnsettled(fmt.Errorf("SEM_COST_FILE must contain one integer of at least 0, not %.40q", text))
		return
	}
	for _, c := range held {
		c.permit.Settle(cost)
	}
}

// readCostFile reads the file that now has the name of created, because the job may have renamed another onto it. If the
// job has moved it away instead, it reads created.
func readCostFile(created *os.File) ([]byte, error) {
	// Opening a pipe would block, and the permits with it.
	file, err := os.OpenFile(created.Name(), os.O_RDONLY|syscall.O_NONBLOCK|syscall.O_NOCTTY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return io.ReadAll(io.LimitReader(created, maxCostFileBytes))
	}
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // read-only

	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, errors.New("SEM_COST_FILE is not a regular file")
	}
	return io.ReadAll(io.LimitReader(file, maxCostFileBytes))
}

func (r *Runner) reportUnsettled(err error) {
	r.report.printf(event{Event: "unsettled", Error: err.Error()}, "%v; the estimated cost stands", err)
}
