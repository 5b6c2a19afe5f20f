package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"iter"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/charmbracelet/x/term"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
)

// object is a JSON object whose members keep their order. Strings may hold arbitrary bytes.
// Durations are encoded as milliseconds, and client.Forever as -1.
type object []member

type member struct {
	Name  string
	Value any
}

func fieldsObject(fields client.Fields) object {
	o := make(object, len(fields))
	for i, f := range fields {
		o[i] = member(f)
	}
	return o
}

// MarshalJSON implements [json.Marshaler].
func (o object) MarshalJSON() ([]byte, error) {
	members := make([]string, len(o))
	for i, m := range o {
		switch v := m.Value.(type) {
		case string:
			m.Value = termtext.Bytes(v)
		case time.Duration:
			if m.Value = v.Milliseconds(); v == client.Forever {
				m.Value = -1
			}
		}
		value, err := json.Marshal(m.Value)
		if err != nil {
			return nil, err
		}
		members[i] = fmt.Sprintf("%q:%s", m.Name, value)
	}
	return []byte("{" + strings.Join(members, ",") + "}"), nil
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
		return termtext.Quote(cmp.Or(v, "-"))
	case time.Duration:
		return termtext.FormatDuration(v)
	}
	return fmt.Sprint(value)
}

// print writes a result to stdout: o with --json, and text otherwise.
func (a *app) print(o object, text string) error {
	if a.json {
		return json.NewEncoder(os.Stdout).Encode(o)
	}
	_, err := fmt.Println(text)
	return err
}

// log writes a message to stderr: o with --json, and text otherwise.
func (a *app) log(o object, text string) {
	if a.json {
		_ = json.NewEncoder(os.Stderr).Encode(o)
	} else {
		fmt.Fprintln(os.Stderr, termtext.Quote("semctl: "+text))
	}
}

// printNegative reports a negative answer, such as "not held". With --json, o replaces the error message.
func (a *app) printNegative(status int, o object, message string) error {
	if !a.json {
		return exitErrorf(status, "%s", message)
	}
	if err := a.print(o, ""); err != nil {
		return err
	}
	return &exitError{status, errSilent}
}

// listing prints items as a table, or as a stream of JSON objects.
type listing[T any] struct {
	header row
	empty  string // printed on stderr instead of an empty table
	sorted bool   // sort the table by its first column, which must be a string
	format func(T) (object, row)
}

func (l listing[T]) print(a *app, items iter.Seq2[T, error]) error {
	rows := []row{l.header}
	for item, err := range items {
		if err != nil {
			return err
		}
		if o, r := l.format(item); !a.json {
			rows = append(rows, r)
		} else if err := a.print(o, ""); err != nil {
			return err
		}
	}
	switch {
	case a.json:
		return nil
	case len(rows) == 1:
		fmt.Fprintln(os.Stderr, l.empty)
		return nil
	case l.sorted:
		slices.SortFunc(rows[1:], func(a, b row) int { return cmp.Compare(a[0].(string), b[0].(string)) })
	}
	return a.print(nil, formatTable(rows...))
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
