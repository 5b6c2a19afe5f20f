package main

import (
	"encoding/json"
	"fmt"
	"iter"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/charmbracelet/x/term"

	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
)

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
	}
	return fmt.Sprint(value)
}

// print writes a result to stdout: o with --json, and text otherwise.
func (a *app) print(o object, text string) error {
	if a.json {
		return printJSON(o)
	}
	_, err := fmt.Println(text)
	return err
}

func printJSON(o object) error { return json.NewEncoder(os.Stdout).Encode(o) }

// log writes a message to stderr: o with --json, and text otherwise.
func (a *app) log(o object, text string) {
	if a.json {
		_ = json.NewEncoder(os.Stderr).Encode(o) // a failure of stderr cannot be reported
		return
	}
	fmt.Fprintln(os.Stderr, termtext.Quote("semctl: "+text))
}

// printNegative reports a negative result, such as "not held". With --json, o replaces the error message.
func (a *app) printNegative(status int, o object, message string) error {
	if !a.json {
		return exitErrorf(status, "%s", message)
	}
	if err := printJSON(o); err != nil {
		return err
	}
	return &exitError{status, errSilent}
}

// listing prints items as a table, or as a stream of JSON objects.
type listing[T any] struct {
	header row            // of the table
	empty  string         // printed on stderr instead of an empty table
	sorted bool           // sort the table by its first column, which must be a string
	row    func(T) row    // formats an item for the table; called in the order of the items
	object func(T) object // formats an item for --json
}

func (l listing[T]) print(a *app, items iter.Seq2[T, error]) error {
	if a.json {
		return l.printObjects(items)
	}
	return l.printTable(items)
}

// printObjects prints each item as it arrives.
func (l listing[T]) printObjects(items iter.Seq2[T, error]) error {
	for item, err := range items {
		if err != nil {
			return err
		}
		if err := printJSON(l.object(item)); err != nil {
			return err
		}
	}
	return nil
}

// printTable first reads all items, because they determine the widths of the columns.
func (l listing[T]) printTable(items iter.Seq2[T, error]) error {
	var rows []row
	for item, err := range items {
		if err != nil {
			return err
		}
		rows = append(rows, l.row(item))
	}
	if len(rows) == 0 {
		fmt.Fprintln(os.Stderr, l.empty)
		return nil
	}

	if l.sorted {
		slices.SortFunc(rows, func(a, b row) int { return strings.Compare(a[0].(string), b[0].(string)) })
	}
	rows = slices.Insert(rows, 0, l.header)
	_, err := fmt.Println(formatTable(rows...))
	return err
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

func isTerminal(f *os.File) bool { return term.IsTerminal(f.Fd()) }
