package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
)

// Figure is one quantity, measured in one or more rounds. All fields but Rounds identify it within its measurement.
type Figure struct {
	Load   string    `json:"load"`       // what the clients do, such as "16 threads"
	System string    `json:"system"`     // what serves them, such as "semserver, one node"
	Unit   string    `json:"unit"`       // such as "grants/s" or "p99 ms"
	X      int       `json:"x,omitzero"` // the position on a curve, such as the offered rate; 0 if there is no curve
	Rounds []float64 `json:"rounds"`     // not empty
}

// Median returns the median of the rounds.
func (f Figure) Median() float64 { return Median(f.Rounds) }

// Min returns the lowest value of any round.
func (f Figure) Min() float64 { return slices.Min(f.Rounds) }

// Max returns the highest value of any round.
func (f Figure) Max() float64 { return slices.Max(f.Rounds) }

// String returns the median, without the unit.
func (f Figure) String() string { return Number(f.Median()) }

// WithSpread returns the median with the lowest and the highest round, as in "7,100 (4,400–9,800)".
func (f Figure) WithSpread() string {
	if len(f.Rounds) == 1 {
		return f.String()
	}
	return fmt.Sprintf("%s (%s–%s)", f, Number(f.Min()), Number(f.Max()))
}

func (f Figure) isRival() bool { return !strings.HasPrefix(f.System, "semserver") }

// moreIsBetter is true for a rate. For everything else, less is better.
func (f Figure) moreIsBetter() bool { return strings.HasSuffix(f.Unit, "/s") }

// overlap reports whether the spreads of two figures overlap. If so, their difference may be noise.
func overlap(a, b Figure) bool { return a.Min() <= b.Max() && b.Min() <= a.Max() }

// Median returns the middle value, or the upper of the two middle values.
func Median(values []float64) float64 {
	return slices.Sorted(slices.Values(values))[len(values)/2]
}

// Ratio returns the median of the round-by-round ratios of a to b. The runs of a round follow each other, so they see
// similar background load. If the figures differ in their number of rounds, it returns the ratio of the medians.
func Ratio(a, b Figure) float64 {
	if len(a.Rounds) != len(b.Rounds) {
		return a.Median() / b.Median()
	}
	ratios := make([]float64, len(a.Rounds))
	for i := range ratios {
		ratios[i] = a.Rounds[i] / b.Rounds[i]
	}
	return Median(ratios)
}

// Number formats a value with thousands separators. It keeps two significant digits, because the rounds differ by more
// than the third.
func Number(value float64) string { return humanize.Commaf(round(value, 2)) }

// round rounds to a number of significant digits.
func round(value float64, digits int) float64 {
	rounded, err := strconv.ParseFloat(strconv.FormatFloat(value, 'g', digits, 64), 64)
	if err != nil {
		return math.NaN()
	}
	return rounded
}

// Figures is a list of figures, in the order in which they were first measured.
//
// Its methods select figures by terms. A string matches a figure's load, system or unit, and an int matches its X.
type Figures []Figure

// Add appends the rounds of f to the figure with the same identity, or adds f. It keeps five significant digits.
func (fs *Figures) Add(f Figure) {
	i := slices.IndexFunc(*fs, func(old Figure) bool {
		return old.Load == f.Load && old.System == f.System && old.Unit == f.Unit && old.X == f.X
	})
	if i < 0 {
		i = len(*fs)
		*fs = append(*fs, Figure{Load: f.Load, System: f.System, Unit: f.Unit, X: f.X})
	}
	for _, value := range f.Rounds {
		(*fs)[i].Rounds = append((*fs)[i].Rounds, round(value, 5))
	}
}

func (f Figure) matches(term any) bool {
	return term == f.Load || term == f.System || term == f.Unit || term == f.X
}

// Pick returns the figures that match all terms.
func (fs Figures) Pick(terms ...any) Figures {
	picked := slices.Clone(fs)
	for _, term := range terms {
		picked = slices.DeleteFunc(picked, func(f Figure) bool { return !f.matches(term) })
	}
	return picked
}

// Without returns the figures that match none of the terms.
func (fs Figures) Without(terms ...any) Figures {
	return slices.DeleteFunc(slices.Clone(fs), func(f Figure) bool { return slices.ContainsFunc(terms, f.matches) })
}

// BestRivals returns the figures of semserver, and of the rivals only the best one for each load, unit and X.
func (fs Figures) BestRivals() Figures {
	return slices.DeleteFunc(slices.Clone(fs), func(f Figure) bool {
		if !f.isRival() {
			return false
		}
		best := fs.Pick(f.Load, f.Unit, f.X).bestRival()
		return f.System != best.System
	})
}

// bestRival returns the rival's figure with the best median. Of equal ones, it returns the first. There must be a rival.
func (fs Figures) bestRival() Figure {
	rivals := slices.DeleteFunc(slices.Clone(fs), func(f Figure) bool { return !f.isRival() })
	byMedian := func(a, b Figure) int { return cmp.Compare(a.Median(), b.Median()) }
	if rivals[0].moreIsBetter() {
		return slices.MaxFunc(rivals, byMedian)
	}
	return slices.MinFunc(rivals, byMedian)
}

// Losses returns a Markdown row for each figure of a rival that is ahead of one of the systems. The row has the load,
// the unit, the rival, and a ratio for each system, which is below 1 if the rival is ahead.
func (fs Figures) Losses(systems ...string) string {
	var rows strings.Builder
	for _, rival := range fs {
		if !rival.isRival() {
			continue
		}
		load := rival.Load
		if rival.X != 0 {
			load += ", " + humanize.Comma(int64(rival.X)) + " a second"
		}

		cells := []string{load, rival.Unit, rival.System}
		rivalIsAhead := false
		for _, system := range systems {
			ours := fs.Pick(rival.Load, rival.Unit, rival.X, system)
			if len(ours) == 0 {
				cells = append(cells, "")
				continue
			}

			ratio := advantage(ours[0], rival)
			if ratio < 1 {
				rivalIsAhead = true
			}
			cell := formatRatio(ratio)
			if overlap(ours[0], rival) {
				cell += "?"
			}
			cells = append(cells, cell)
		}
		if rivalIsAhead {
			rows.WriteString("| " + strings.Join(cells, " | ") + " |\n")
		}
	}
	return rows.String()
}

// advantage returns how many times better a is than b.
func advantage(a, b Figure) float64 {
	if a.moreIsBetter() {
		return Ratio(a, b)
	}
	return Ratio(b, a)
}

// One returns the figure that matches all terms. It is an error if there is none, or more than one.
func (fs Figures) One(terms ...any) (Figure, error) {
	picked := fs.Pick(terms...)
	if len(picked) != 1 {
		return Figure{}, fmt.Errorf("%d figures match %#v, want 1", len(picked), terms)
	}
	return picked[0], nil
}

// Table returns a Markdown table of the medians and their spreads. The arguments name the fields that head the rows and
// the columns: "load", "system", "unit" or "x". It is an error if two figures fall into one cell.
func (fs Figures) Table(rowField, columnField string) (string, error) {
	if len(fs) == 0 {
		return "", fmt.Errorf("the table by %s and %s has no figures", rowField, columnField)
	}

	var rows, columns []string
	cells := map[[2]string]string{}
	for _, f := range fs {
		fields := map[string]string{"load": f.Load, "system": f.System, "unit": f.Unit, "x": humanize.Comma(int64(f.X))}
		row := fields[rowField]
		column := fields[columnField]
		if row == "" || column == "" {
			return "", fmt.Errorf("figure %#v has no %s or no %s", f, rowField, columnField)
		}
		if cells[[2]string{row, column}] != "" {
			return "", fmt.Errorf("two figures are in row %q, column %q", row, column)
		}
		cells[[2]string{row, column}] = f.WithSpread()
		rows = appendNew(rows, row)
		columns = appendNew(columns, column)
	}

	lines := []string{"| | " + strings.Join(columns, " | ") + " |", "|---|" + strings.Repeat("--:|", len(columns))}
	for _, row := range rows {
		line := "| " + row + " |"
		for _, column := range columns {
			line += " " + cells[[2]string{row, column}] + " |"
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n"), nil
}
