//go:build unix

package run

import (
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
)

// maxCostFileBytes limits how much of a cost file semctl reads. It is far more than a number needs.
const maxCostFileBytes = 256

// createCostFile creates the file to which the job can write its real cost. The caller must pass it to settle. It
// returns nil if the request has no cost. It also does after a failure, which need not stop the job.
//
// The file stays open, so that the job cannot make semctl read something else, such as a pipe that blocks.
func (r *Runner) createCostFile() *os.File {
	if !r.cfg.HasCost {
		return nil
	}

	file, err := os.CreateTemp("", "semctl-cost-")
	if err != nil {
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
	content, err := io.ReadAll(io.LimitReader(file, maxCostFileBytes))
	_ = file.Close()
	_ = os.Remove(file.Name()) // the job may have removed it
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

func (r *Runner) reportUnsettled(err error) {
	r.report.printf(event{Event: "unsettled", Error: err.Error()}, "%v; the estimated cost stands", err)
}
