package main

import (
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/semserver/semserver/bench/report"
)

// record adds the result of one round to a figure of the current measurement. See [report.Figure] for the arguments.
func (b *bench) record(load, system, unit string, value float64) {
	b.recordAt(load, system, unit, 0, value)
}

// recordAt is like record for the point x of a curve.
func (b *bench) recordAt(load, system, unit string, x int, value float64) {
	b.result.Add(report.Figure{Load: load, System: system, Unit: unit, X: x, Rounds: []float64{value}})
}

// figure returns the recorded figure that matches the terms, or fails the measurement. See [report.Figures].
func (b *bench) figure(terms ...any) report.Figure {
	f, err := b.result.One(terms...)
	if err != nil {
		b.t.Fatal(err)
	}
	return f
}

// row is a line of the table of targets.
type row struct {
	name, value, baseline, ratio, target string
	passed                               bool
}

// target is a bound that a result should meet.
type target struct {
	bound float64
	upper bool
}

func atLeast(bound float64) target { return target{bound: bound} }
func atMost(bound float64) target  { return target{bound: bound, upper: true} }

func (t target) met(value float64) bool {
	if t.upper {
		return value <= t.bound
	}
	return value >= t.bound
}

func (t target) String() string {
	if t.upper {
		return fmt.Sprint("<= ", t.bound)
	}
	return fmt.Sprint(">= ", t.bound)
}

// expect adds a target for the median of a figure.
func (b *bench) expect(f report.Figure, t target) {
	b.rows = append(b.rows, row{
		name:   loadName(f) + ": " + f.System,
		value:  f.String() + " " + f.Unit,
		target: t.String(),
		passed: t.met(f.Median()),
	})
}

// expectRatio adds a target for the ratio of two figures.
func (b *bench) expectRatio(ours, baseline report.Figure, t target) {
	ratio := report.Ratio(ours, baseline)
	b.rows = append(b.rows, row{
		name:     loadName(ours) + ": " + ours.System,
		value:    ours.String() + " " + ours.Unit,
		baseline: baseline.String() + " (" + baseline.System + ")",
		ratio:    fmt.Sprintf("%.2f", ratio),
		target:   t.String(),
		passed:   t.met(ratio),
	})
}

func loadName(f report.Figure) string {
	if f.X == 0 {
		return f.Load
	}
	return fmt.Sprint(f.Load, ", at ", f.X)
}

// print writes the figures and the targets of the current measurement.
func (b *bench) print(w io.Writer) {
	out := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(out, "\n%s\tsystem\tmedian\tunit\trange\n", b.result.Name)
	for _, f := range b.result.Figures {
		fmt.Fprintf(out, "%s\t%s\t%s\t%s\t%s to %s\n", loadName(f), f.System, f, f.Unit, report.Number(f.Min()), report.Number(f.Max()))
	}

	if len(b.rows) > 0 {
		fmt.Fprintln(out, "\ntargets\tresult\tbaseline\tratio\ttarget\t")
	}
	for _, r := range b.rows {
		verdict := "MISSED"
		if r.passed {
			verdict = "met"
		}
		fmt.Fprintf(out, "%s\t%s\t%s\t%s\t%s\t%s\n", r.name, r.value, r.baseline, r.ratio, r.target, verdict)
	}
	fmt.Fprintln(out)
	_ = out.Flush() // the results are also in the file
}
