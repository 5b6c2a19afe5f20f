package transcript

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/semserver/semserver/internal/resp"
	"github.com/semserver/semserver/internal/testing/testutil"
)

var tokenPattern = regexp.MustCompile(`"(\\.|[^"\\])*"|[\[\]{}]|[^\s\[\]{}]+`)

// tokenize splits text into words, quoted strings and brackets.
func tokenize(text string) []string { return tokenPattern.FindAllString(text, -1) }

// pattern is a single token, or an opening bracket and its elements.
type pattern struct {
	token    string
	elements []pattern
	open     bool // ends with "..."
}

func parsePattern(text string) (pattern, error) {
	if strings.HasPrefix(text, "-") {
		return pattern{token: text}, nil
	}
	stack := []pattern{{}}
	for _, token := range tokenize(text) {
		top := len(stack) - 1
		switch pair := stack[top].token + token; {
		case token == "[" || token == "{":
			stack = append(stack, pattern{token: token})
		case pair == "[]" || pair == "{}" && len(stack[top].elements)%2 == 0:
			stack[top-1].elements = append(stack[top-1].elements, stack[top])
			stack = stack[:top]
		case token == "...":
			stack[top].open = true
		default:
			stack[top].elements = append(stack[top].elements, pattern{token: token})
		}
	}
	if len(stack) != 1 || len(stack[0].elements) != 1 {
		return pattern{}, fmt.Errorf("invalid pattern %s", text)
	}
	return stack[0].elements[0], nil
}

// variables holds the values of $names.
type variables map[string]any

func (v variables) match(p pattern, reply any) bool {
	if p.token != "[" && p.token != "{" {
		return v.matchWord(p.token, reply)
	}
	got, ok := reply.([]any) // RESP2 sends a map as an array
	if m, isMap := reply.(resp.Map); isMap {
		got, ok = m, p.token == "{"
	}
	if !ok || len(got) < len(p.elements) || len(got) > len(p.elements) && !p.open {
		return false
	}
	if p.token == "[" {
		return slices.EqualFunc(p.elements, got[:len(p.elements)], v.match)
	}
	pairs := slices.Collect(slices.Chunk(got, 2))
	for want := range slices.Chunk(p.elements, 2) {
		if !slices.ContainsFunc(pairs, func(pair []any) bool { return slices.EqualFunc(want, pair, v.match) }) {
			return false
		}
	}
	return true
}

func (v variables) matchWord(word string, reply any) bool {
	if e, ok := reply.(resp.Error); ok {
		return strings.HasPrefix("-"+string(e)+" ", word+" ")
	}
	switch word[0] {
	case '*':
		return true
	case '$':
		if v[word] == nil {
			v[word] = reply
		}
		return reply != nil && reply == v[word]
	case '~':
		limit, _ := strconv.ParseInt(word[1:], 10, 64)
		n, _ := reply.(int64)
		return max(1, limit-testutil.Timeout.Milliseconds()) <= n && n <= limit
	case '"':
		s, err := strconv.Unquote(word)
		return err == nil && reply == s
	}
	return word == format(reply)
}

var bareWord = regexp.MustCompile(`^[A-Za-z_/][\w.:/|-]*$`)

// format returns the pattern that matches a reply exactly.
func format(reply any) string {
	join := func(elements []any) string {
		var words []string
		for _, e := range elements {
			words = append(words, format(e))
		}
		return strings.Join(words, " ")
	}
	switch reply := reply.(type) {
	case nil:
		return "(nil)"
	case resp.Simple:
		return "+" + string(reply)
	case resp.Error:
		return "-" + string(reply)
	case []any:
		return "[" + join(reply) + "]"
	case resp.Map:
		return "{" + join(reply) + "}"
	case string:
		if !bareWord.MatchString(reply) {
			return strconv.Quote(reply)
		}
	}
	return fmt.Sprint(reply)
}
