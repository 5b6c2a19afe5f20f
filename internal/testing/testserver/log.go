package testserver

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/testutil"
)

// shownLines is how much of a log a failed test prints.
const shownLines = 80

// crashReport matches what the race detector, the runtime and net/http print when a program has a bug.
var crashReport = regexp.MustCompile(`DATA RACE|panic:|panic serving|fatal error:|goroutine \d+ .*\[`)

// errorLine matches a line at level error, in the text format and in JSON.
var errorLine = regexp.MustCompile(`(?m)^(time=\S+ level=ERROR |\{"time":"[^"]+","level":"ERROR",).*`)

// Log returns what the latest process has logged so far, one JSON object per line.
func (n *Node) Log() string { return n.current().Log() }

// AwaitLog waits until the latest process has logged a text.
func (n *Node) AwaitLog(text string) {
	n.t.Helper()
	testutil.Until(n.t, fmt.Sprintf("node %v logs %q", n, text), func() bool { return strings.Contains(n.Log(), text) })
}

// fullLog returns the logs of all the node's processes.
func (n *Node) fullLog() string {
	var logs []string
	for _, p := range n.processes {
		logs = append(logs, p.Log())
	}
	return strings.Join(logs, "--- restart\n")
}

// CheckLog fails the test if a log reports a panic or a data race. Every Node gets this check. Call it for a server
// that has to be started in another way, such as in a container.
func CheckLog(t testing.TB, name, log string) {
	t.Helper()
	match := crashReport.FindStringIndex(log)
	if match == nil {
		return
	}

	// A report can have thousands of lines. The first ones name the cause.
	const linesBefore = 5
	before := log[:match[0]]
	report := log[match[0]:]
	t.Errorf("%s logged a panic or a data race:\n%s%s", name, lastLines(before, linesBefore), firstLines(report, shownLines))
}

// CheckNoErrors fails the test if a log has a line at level error. A routine event must not log one, because operators
// are told to act on each. Config.Routine applies this check to a Node.
func CheckNoErrors(t testing.TB, name, log string) {
	t.Helper()
	if lines := errorLine.FindAllString(log, shownLines); lines != nil {
		t.Errorf("%s logged errors:\n%s", name, strings.Join(lines, "\n"))
	}
}

func firstLines(text string, n int) string {
	lines := strings.SplitAfter(text, "\n")
	return strings.Join(lines[:min(n, len(lines))], "")
}

func lastLines(text string, n int) string {
	lines := strings.SplitAfter(text, "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "")
}
