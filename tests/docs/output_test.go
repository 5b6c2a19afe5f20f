package docs

import (
	"regexp"
	"strings"
	"testing"
)

// exchange is a command, and the output that the page shows for it.
type exchange struct {
	command, output string
}

// splitSession splits a block at the lines that start with the prompt. A command continues after a backslash.
func splitSession(text, prompt string) []exchange {
	var all []exchange
	for line := range strings.Lines(text) {
		if command, ok := strings.CutPrefix(line, prompt); ok {
			all = append(all, exchange{command: command})
			continue
		}
		last := &all[len(all)-1]
		if strings.HasSuffix(last.command, "\\\n") {
			last.command += line
		} else {
			last.output += line
		}
	}
	return all
}

var (
	trailingComment = regexp.MustCompile(`(?m)[^\s] {2,}# .*$`)
	fencingToken    = regexp.MustCompile(`\b1\d{15}\b`)

	// timestamp matches Unix milliseconds, and RFC 3339 with or without its separators.
	timestamp = regexp.MustCompile(`\b1\d{12}\b|\b\d{4}-?\d\d-?\d\dT[\d:.]+(?:Z|[+-]\d\d:\d\d)`)
)

// withoutComments removes the comments that a page has added to the ends of lines.
func withoutComments(text string) string {
	return trailingComment.ReplaceAllStringFunc(text, func(match string) string { return match[:1] })
}

// backgroundOperator matches "&", but not "&&", "&>" or "2>&1".
var backgroundOperator = regexp.MustCompile(`\s&(\s|$)`)

func startsBackgroundJob(command string) bool { return backgroundOperator.MatchString(command) }

// oneLine replaces each run of white space by one space.
func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// wholeWords matches any of the words, but not inside a longer one.
func wholeWords(words []string) string {
	var quoted []string
	for _, word := range words {
		quoted = append(quoted, regexp.QuoteMeta(word))
	}
	return `\b(?:` + strings.Join(quoted, "|") + `)\b`
}

// matchOutput compares a command's output with that on the page. It turns the shown text into a regular expression, in
// which "...", fencing tokens, timestamps and the varying words are wildcards. It returns the real value of each
// shown token.
func matchOutput(shown, got string, varying []string) (tokens map[string]string, ok bool) {
	shown = oneLine(withoutComments(shown))
	placeholder := ` ?\.\.\. ?|` + fencingToken.String() + "|" + timestamp.String()
	if len(varying) > 0 {
		placeholder += "|" + wholeWords(varying)
	}

	var pattern string
	var shownTokens []string // one for each group of the pattern
	end := 0
	for _, at := range regexp.MustCompile(placeholder).FindAllStringIndex(shown, -1) {
		pattern += regexp.QuoteMeta(shown[end:at[0]])
		end = at[1]
		switch word := shown[at[0]:at[1]]; {
		case strings.Contains(word, "..."):
			pattern += `.*`
		case fencingToken.MatchString(word):
			pattern += `(\d{16})`
			shownTokens = append(shownTokens, word)
		case timestamp.MatchString(word):
			pattern += `(?:` + timestamp.String() + `)`
		default:
			pattern += `[^ ]+`
		}
	}
	pattern += regexp.QuoteMeta(shown[end:])

	match := regexp.MustCompile("^" + pattern + "$").FindStringSubmatch(oneLine(got))
	if match == nil {
		return nil, false
	}
	tokens = map[string]string{}
	for i, token := range shownTokens {
		tokens[token] = match[i+1]
	}
	return tokens, true
}

// A comparison that accepts everything would let every page pass.
func TestMatchOutput(t *testing.T) {
	for _, tc := range []struct {
		shown, got string
		want       bool
	}{
		{"a   b\nc\n", "a b\r\nc", true},
		{"a", "a b", false},
		{"", "a warning", false},
		{"a    # a comment", "a", true},
		{"a\n...\nd", "a\nb\nc\nd", true},
		{"a\n...\nd", "a\nb\nc", false},
		{"token 1797492548241960", "token 1800000000000000", true},
		{"token 1797492548241960", "token 0", false},
		{`{"time_ms":1798276400000}`, `{"time_ms":1800000000001}`, true},
		{`{"time_ms":1798276400000}`, `{"time_ms":0}`, false},
		{"time=2026-12-25T09:10:52.562Z", "time=2027-01-02T03:04:05.678+01:00", true},
		{"20261226T085348Z.backup", "20270102T030405Z.backup", true},
		{"20261226T085348Z.backup", "latest.backup", false},
		{"waited 2s of 12s", "waited 350ms of 12s", true},
		{"waited 2s of 12s", "waited 2s of 13s", false},
	} {
		if _, got := matchOutput(tc.shown, tc.got, []string{"2s"}); got != tc.want {
			t.Errorf("%q against %q: got %v, want %v", tc.got, tc.shown, got, tc.want)
		}
	}
}
