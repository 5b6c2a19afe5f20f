package main

import (
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"golang.org/x/term"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/internal/semfile"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
)

// printer writes results and messages, as text or as JSON.
type printer struct {
	stdout io.Writer
	stderr io.Writer
	json   bool // --json
}

// row is one line of a table.
type row []any

// formatTable aligns rows in columns. It escapes strings and rounds durations.
func formatTable(rows ...row) string {
	var table strings.Builder
	w := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	for _, r := range rows {
		cells := make([]string, len(r))
		for i, value := range r {
			cells[i] = formatCell(value)
		}
		_, _ = fmt.Fprintln(w, strings.Join(cells, "\t")) // a strings.Builder cannot fail
	}
	_ = w.Flush()
	return strings.TrimSuffix(table.String(), "\n")
}

func formatCell(value any) string {
	switch v := value.(type) {
	case string:
		if v == "" {
			return "-"
		}
		return termtext.Quote(v)
	case bool:
		if v {
			return "yes"
		}
		return "no"
	case time.Duration:
		return termtext.FormatDuration(v)
	case client.WaitReason:
		if v == client.WaitNone {
			return "-"
		}
		return formatCell(string(v))
	case *client.Rate:
		if v == nil {
			return "none"
		}
		return semfile.FormatRate(v.Amount, v.Period)
	}
	return fmt.Sprint(value)
}

// unlessZero returns the cell for a duration that is 0 when it does not apply.
func unlessZero(d time.Duration) any {
	if d == 0 {
		return "-"
	}
	return d
}

// print writes a result to stdout, as the object o with --json, and as text otherwise.
func (out *printer) print(o object, text string) error {
	if out.json {
		return out.printJSON(o)
	}
	_, err := fmt.Fprintln(out.stdout, text)
	return err
}

func (out *printer) printJSON(o object) error { return json.NewEncoder(out.stdout).Encode(o) }

// log writes a message to stderr, as the object o with --json, and as text otherwise.
func (out *printer) log(o object, text string) {
	if out.json {
		_ = json.NewEncoder(out.stderr).Encode(o) // a failure of stderr cannot be reported
		return
	}
	out.note(termtext.Quote("semctl: " + text))
}

// note writes a line to stderr, even with --json.
func (out *printer) note(line string) {
	_, _ = fmt.Fprintln(out.stderr, line) // a failure of stderr cannot be reported
}

// progress counts the steps of a long command on a terminal's stderr.
type progress struct {
	out     *printer // nil without a terminal
	what    string
	count   int
	shownAt time.Time // or the start; a short command shows nothing
}

func (out *printer) progress(what string) *progress {
	p := &progress{what: what, shownAt: time.Now()}
	if isTerminal(os.Stderr) && !out.json {
		p.out = out
	}
	return p
}

func (p *progress) add() {
	p.count++
	if p.out != nil && time.Since(p.shownAt) > time.Second/4 {
		p.shownAt = time.Now()
		_, _ = fmt.Fprintf(p.out.stderr, "\r%d %s", p.count, p.what) // a failure of stderr cannot be reported
	}
}

// end erases the line.
func (p *progress) end() {
	if p.out != nil {
		_, _ = fmt.Fprint(p.out.stderr, "\r\x1b[K")
	}
}

// printNegative reports a negative result, such as "not held", and returns the error that makes semctl exit with
// status. With --json, it prints o on stdout, and message is not shown.
func (out *printer) printNegative(status int, o object, message string) error {
	if !out.json {
		return exitErrorf(status, "%s", message)
	}
	if err := out.printJSON(o); err != nil {
		return err
	}
	return &exitError{status, errSilent}
}

// listing prints items as a table, or as a stream of JSON objects.
type listing[T any] struct {
	header row            // the table's column titles
	hidden []string       // the titles of the columns that the table leaves out
	empty  string         // printed on stderr instead of an empty table
	sorted bool           // sort the table by its first column, which must be a string
	row    func(T) row    // formats an item for the table; called in the order of the items
	object func(T) object // formats an item for --json
}

// print prints each object as it arrives. A table must wait for all items, because they determine the widths of its columns.
func (l listing[T]) print(out *printer, items iter.Seq2[T, error]) error {
	var rows []row
	for item, err := range items {
		if err != nil {
			return err
		}
		if !out.json {
			rows = append(rows, l.row(item))
		} else if err := out.printJSON(l.object(item)); err != nil {
			return err
		}
	}
	if out.json {
		return nil
	}
	if len(rows) == 0 {
		out.note(l.empty)
		return nil
	}

	if l.sorted {
		slices.SortFunc(rows, func(a, b row) int { return strings.Compare(a[0].(string), b[0].(string)) })
	}
	rows = slices.Insert(rows, 0, l.header)
	for i, r := range rows {
		rows[i] = l.visibleCells(r)
	}
	_, err := fmt.Fprintln(out.stdout, formatTable(rows...))
	return err
}

func (l listing[T]) visibleCells(r row) row {
	var cells row
	for i, title := range l.header {
		if !slices.Contains(l.hidden, title.(string)) {
			cells = append(cells, r[i])
		}
	}
	return cells
}

// listOf turns a slice into an iterator like those of package client.
func listOf[T any](items []T) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for _, item := range items {
			if !yield(item, nil) {
				return
			}
		}
	}
}

func isTerminal(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }
