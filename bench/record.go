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

// row is a line of the table that compares two builds.
type row struct{ ours, other report.Figure }

// isWorse reports whether our build is worse than the other by more than noise.
func (r row) isWorse() bool {
	const tolerance = 0.15

	ratio := report.Ratio(r.ours, r.other)
	if r.ours.Unit == unitGrants {
		return ratio < 1-tolerance
	}
	return ratio > 1+tolerance
}

func loadName(f report.Figure) string {
	if f.X == 0 {
		return f.Load
	}
	return fmt.Sprint(f.Load, ", at ", f.X)
}

// print writes the figures of the current measurement, and its comparison of two builds if it has one.
func (b *bench) print(w io.Writer) {
	out := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(out, "\n%s\tsystem\tmedian\tunit\trange\n", b.result.Name)
	for _, f := range b.result.Figures {
		fmt.Fprintf(out, "%s\t%s\t%s\t%s\t%s to %s\n", loadName(f), f.System, f, f.Unit, report.Number(f.Min()), report.Number(f.Max()))
	}

	if len(b.rows) > 0 {
		fmt.Fprintln(out, "\ncomparison\tthis build\tthe other\tunit\tratio\t")
	}
	for _, r := range b.rows {
		verdict := "ok"
		if r.isWorse() {
			verdict = "WORSE"
		}
		name := loadName(r.ours) + ": " + r.ours.System
		fmt.Fprintf(out, "%s\t%s\t%s\t%s\t%.2f\t%s\n", name, r.ours, r.other, r.ours.Unit, report.Ratio(r.ours, r.other), verdict)
	}
	fmt.Fprintln(out)
	_ = out.Flush() // the results are also in the file
}
