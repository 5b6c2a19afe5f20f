package semfile

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"unicode/utf8"
)

// Write writes a file from which Parse reads the same entries, in the same order.
//
// It does not use the encoder of the YAML library, which holds the whole document in memory several times over.
func Write(w io.Writer, entries []Entry) error {
	out := bufio.NewWriter(w) // keeps the first error for Flush
	printf := func(format string, args ...any) { _, _ = fmt.Fprintf(out, format, args...) }
	writeItem := func(indent, name string, literal bool, values []Value) {
		printf("%s- name: %s\n", indent, formatName(name))
		if literal {
			printf("%s  %s: true\n", indent, literalKey)
		}
		for _, v := range values {
			if !v.Implied {
				printf("%s  %s: %s\n", indent, v.Key, v.Text)
			}
		}
	}

	if len(entries) == 0 {
		printf("%s: []\n", Section)
	} else {
		printf("%s:\n", Section)
	}
	for _, e := range entries {
		writeItem("  ", e.Name, e.Literal, e.Values())
		if len(e.Groups) > 0 {
			printf("    groups:\n")
		}
		for _, g := range e.Groups {
			writeItem("      ", g.Name, g.Literal, g.Values())
		}
	}
	return out.Flush()
}

// Value is a key with its value as Write writes it. Equal values have the same Text.
type Value struct {
	Key  string
	Text string

	// Implied marks a default burst. Write leaves it out, so that it follows when somebody edits the amount in the file.
	Implied bool
}

// Values returns the values of the entry, apart from its name and its groups.
func (e Entry) Values() []Value { return values(e.keys()) }

// Values returns the values of the group, apart from its name.
func (g Group) Values() []Value { return values(g.keys()) }

func values(keys []key) []Value {
	var result []Value
	for _, k := range keys {
		if k.isSet {
			result = append(result, Value{Key: k.name, Text: k.text, Implied: k.implied})
		}
	}
	return result
}

// binaryTag marks a string in base64. It is YAML's only way to write bytes that are not UTF-8.
const binaryTag = "!!binary"

var (
	// plainName matches names that YAML's syntax allows without quotes, and that cannot be numbers or dates.
	plainName = regexp.MustCompile(`^[A-Za-z]([\w./:@-]*\w)?$`)
	// reservedWord matches the words that are not strings in YAML 1.1, which Helm and many other tools read.
	reservedWord = regexp.MustCompile(`(?i)^(y|n|yes|no|on|off|true|false|null)$`)
)

func formatName(name string) string {
	switch {
	case !utf8.ValidString(name):
		return binaryTag + " " + base64.StdEncoding.EncodeToString([]byte(name))
	case plainName.MatchString(name) && !reservedWord.MatchString(name):
		return name
	default:
		return strconv.Quote(name) // for UTF-8, each of Go's escapes means the same in YAML
	}
}
