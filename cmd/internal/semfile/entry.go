package semfile

import (
	"fmt"
	"strings"

	"github.com/semserver/semserver/semaphore"
)

// Entry is one item of the list "semaphores". A key that is absent leaves its field unset. A setting with the value 0
// is set to 0, which means off. All values are within the limits of package semaphore, durations are whole
// milliseconds, and a rate or budget has an explicit burst.
type Entry struct {
	Position
	Name     string                // in a template, the glob
	Literal  bool                  // a * in Name is meant as a character
	Capacity semaphore.OptionalInt // optional only in a template
	Settings semaphore.Settings
	MinToken int64   // all later tokens must be greater; 0: no minimum
	Groups   []Group // in the order of the file; the names differ
}

// Group is the override of one group. Its fields are those of semaphore.SetGroup. If none is set, the group has no
// override.
type Group struct {
	Position
	Name    string // may be ""
	Literal bool   // as in Entry
	Limit   semaphore.OptionalInt
	Weight  semaphore.OptionalInt
	Rate    semaphore.OptionalRate
	Budget  semaphore.OptionalRate
}

// LooksLikePattern reports whether a reader would take the name of a semaphore or a group for a glob.
func LooksLikePattern(name string) bool { return strings.Contains(name, "*") }

// Position says where an entry or a group stands in its file.
type Position struct {
	File     string         // its name; "" unless ParseFile has read it
	Line     int            // its first line, counted from 1
	keyLines map[string]int // the line of each of its keys
}

// Errorf returns an error that names the file and the line of the key, or the first line if there is no such key. It lets
// a caller report what only the caller can check, such as a lease above the server's limit.
func (p Position) Errorf(key, format string, args ...any) error {
	line, found := p.keyLines[key]
	if !found {
		line = p.Line
	}
	err := errorAt(line, format, args...)
	if p.File == "" {
		return err
	}
	return fmt.Errorf("%s: %w", p.File, err)
}

func errorAt(line int, format string, args ...any) error {
	return fmt.Errorf("line %d: %w", line, fmt.Errorf(format, args...))
}
