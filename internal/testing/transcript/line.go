package transcript

import (
	"fmt"
	"regexp"
	"strings"
)

// Line is a line of a transcript, such as "a> PING".
type Line struct {
	Name string // the client
	Op   string // ">", "<", "<2", "<3" or "!"; empty for a comment or a blank line
	Text string
}

var linePattern = regexp.MustCompile(`^([\w.-]+)(>|<[23]?|!) +(.+)$`)

// ParseLine parses one line.
func ParseLine(s string) (Line, error) {
	s = strings.TrimSpace(s)
	if s == "" || s[0] == '#' {
		return Line{}, nil
	}
	m := linePattern.FindStringSubmatch(s)
	if m == nil {
		return Line{}, fmt.Errorf("invalid transcript line %q", s)
	}
	return Line{Name: m[1], Op: m[2], Text: m[3]}, nil
}
