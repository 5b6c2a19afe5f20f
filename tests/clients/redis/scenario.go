package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
)

// scenarioTimeout limits one scenario.
const scenarioTimeout = 3 * time.Minute

// outcome is the result of one step.
type outcome struct {
	step, word, detail string
}

// result is the result of one scenario.
type result struct {
	client  redisClient
	mode    string
	seen    []outcome
	failure error // a failure outside the steps
}

// parse reads the line of a step.
func parse(line string) (outcome, error) {
	fields := strings.SplitN(line, "\t", 3)
	if len(fields) != 3 {
		return outcome{}, fmt.Errorf("line %q: want tab-separated step, outcome and detail", line)
	}
	switch fields[1] {
	case "ok", "failed", "n/a":
		return outcome{fields[0], fields[1], fields[2]}, nil
	}
	return outcome{}, fmt.Errorf("line %q: got outcome %q, want ok, failed or n/a", line, fields[1])
}

// scenario runs a client's program, and restarts the server on request.
func (p *deployment) scenario(ctx context.Context, c redisClient) ([]outcome, error) {
	ctx, cancel := context.WithTimeout(ctx, scenarioTimeout)
	defer cancel()

	program := command(ctx, c.scenario)
	program.Env = p.environment(c)
	program.WaitDelay = time.Second // its children may hold its pipes open
	var stderr strings.Builder
	program.Stderr = &stderr

	in, err := program.StdinPipe()
	if err != nil {
		return nil, fmt.Errorf("run the scenario: %w", err)
	}
	out, err := program.StdoutPipe()
	if err != nil {
		return nil, fmt.Errorf("run the scenario: %w", err)
	}
	if err := program.Start(); err != nil {
		return nil, fmt.Errorf("run the scenario: %w", err)
	}
	seen, err := p.readOutcomes(out, in)
	if err != nil {
		cancel()
	}
	if end := program.Wait(); err == nil && end != nil {
		err = fmt.Errorf("the scenario ended with %w\n%s", end, stderr.String())
	}
	if err != nil {
		return seen, err
	}
	return seen, missing(seen, append(steps(), c.ownSteps...))
}

// readOutcomes reads the program's output until it ends.
func (p *deployment) readOutcomes(out io.Reader, in io.Writer) ([]outcome, error) {
	var seen []outcome
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		if lines.Text() == "stop" {
			p.main.Stop()
			if _, err := io.WriteString(in, "stopped\n"); err != nil {
				return seen, fmt.Errorf("confirm the stop: %w", err)
			}
			continue
		}
		if lines.Text() == "restart" {
			p.main.Restart()
			if _, err := io.WriteString(in, "restarted\n"); err != nil {
				return seen, fmt.Errorf("confirm the restart: %w", err)
			}
			continue
		}
		o, err := parse(lines.Text())
		if err != nil {
			return seen, err
		}
		seen = append(seen, o)
	}
	if err := lines.Err(); err != nil {
		return seen, fmt.Errorf("read the scenario: %w", err)
	}
	return seen, nil
}

// missing returns an error unless all steps ran in order.
func missing(seen []outcome, steps []string) error {
	var ran []string
	for _, o := range seen {
		ran = append(ran, o.step)
	}
	got := strings.Join(ran, " ")
	want := strings.Join(steps, " ")
	if got != want {
		return errors.New("the steps: got " + got + ", want " + want)
	}
	return nil
}
