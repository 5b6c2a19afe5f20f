// Package docpage reads the code blocks of a Markdown page, and the test directives between them.
// tests/docs/doc.go explains the directives.
package docpage

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Block is a code block, or the command of a "run" or "await" directive.
type Block struct {
	Line       int // in the file, from 1
	Kind       Kind
	Language   string            // "sh" for all shell commands and sessions
	Text       string            // without its indentation
	Directives map[string]string // maps the name of each directive to its argument
}

// Has reports whether the block has this directive.
func (b Block) Has(directive string) bool {
	_, ok := b.Directives[directive]
	return ok
}

// Kind says what a test does with a block.
type Kind string

// The text of a block decides between these kinds.
const (
	Program      Kind = "program" // shell commands or code, without their output
	ShellSession Kind = "shell session"
	RedisSession Kind = "Redis session"
)

// The directive with the same name selects each of these kinds.
const (
	Await    Kind = "await"
	Covered  Kind = "covered"
	File     Kind = "file"
	OutputOf Kind = "output-of"
	Serves   Kind = "serves"
	Skip     Kind = "skip"
)

// allowedDirectives lists the directives that have an effect on each kind of block. Any other would look like a check,
// and check nothing.
var allowedDirectives = map[Kind][]string{
	Program:      {"exits", "prints", "then"},
	ShellSession: {"exits", "retry", "varies"},
	RedisSession: {"retry", "varies"},
	Covered:      {"covered"},
	File:         {"file"},
	OutputOf:     {"output-of", "retry", "varies"},
	Serves:       {"serves", "then"},
	Skip:         {"skip"},
}

var (
	directiveLine = regexp.MustCompile(`^ *<!-- test: (\S+) *(.*?) *-->$`)
	fenceLine     = regexp.MustCompile("^( *)```(\\w*)")
)

// Read returns the blocks of a page, in order.
func Read(t *testing.T, path string) []Block {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	blocks, err := parse(string(text))
	if err != nil {
		t.Fatalf("%s:%v; see tests/docs/doc.go", path, err)
	}
	return blocks
}

// CoveredBlocks returns the text of the blocks that a page marks as covered by this test. It fails unless there are
// as many as the test wants, so that the test cannot overlook a new one.
func CoveredBlocks(t *testing.T, path string, want int) []string {
	t.Helper()
	var texts []string
	for _, b := range Read(t, path) {
		if b.Directives["covered"] == t.Name() {
			texts = append(texts, b.Text)
		}
	}
	if len(texts) != want {
		t.Fatalf("%s marks %d blocks as covered by this test, want %d", path, len(texts), want)
	}
	return texts
}

// parse returns the blocks of a Markdown text. An error starts with the number of its line.
func parse(text string) ([]Block, error) {
	var p parser
	lines := strings.Split(text, "\n")
	for i := 0; i < len(lines); {
		p.line = i + 1
		length, err := p.next(lines[i:], i > 0 && lines[i-1] == "")
		if err != nil {
			return nil, fmt.Errorf("%d: %w", p.line, err)
		}
		i += length
	}
	if len(p.pending) > 0 {
		return nil, fmt.Errorf("%d: %w", p.line, errNoBlock)
	}
	return p.blocks, nil
}

var errNoBlock = errors.New("a block must follow the directives above")

type parser struct {
	line    int
	blocks  []Block
	pending map[string]string // the directives for the next block
}

// next reads the directive, block or line of prose at the start of lines, and returns how many lines it has.
func (p *parser) next(lines []string, afterEmptyLine bool) (length int, err error) {
	if directive := directiveLine.FindStringSubmatch(lines[0]); directive != nil {
		return 1, p.addDirective(directive[1], directive[2])
	}
	if strings.Contains(lines[0], "<!-- test") {
		return 0, errors.New("a directive has the form <!-- test: NAME ARGUMENT -->, on a line of its own")
	}

	if fence := fenceLine.FindStringSubmatch(lines[0]); fence != nil {
		indent, language := fence[1], fence[2]
		end := slices.Index(lines[1:], indent+"```") + 1
		if end == 0 {
			return 0, errors.New("the block does not end")
		}
		return end + 1, p.addBlock(language, lines[1:end], indent)
	}

	const indent = "    "
	if afterEmptyLine && strings.HasPrefix(lines[0], indent) {
		for length < len(lines) && (lines[length] == "" || strings.HasPrefix(lines[length], indent)) {
			length++
		}
		return length, p.addBlock("sh", lines[:length], indent)
	}

	if lines[0] != "" && len(p.pending) > 0 {
		return 0, errNoBlock
	}
	return 1, nil
}

func (p *parser) addDirective(name, argument string) error {
	isFlag := name == "retry"
	if isFlag && argument != "" {
		return fmt.Errorf("%q takes no argument", name)
	}
	if !isFlag && argument == "" {
		return fmt.Errorf("%q needs an argument", name)
	}

	switch name {
	case "run":
		return p.addCommand(Program, argument)
	case "await":
		return p.addCommand(Await, argument)
	}

	if _, ok := p.pending[name]; ok {
		return fmt.Errorf("the next block already has %q", name)
	}
	if p.pending == nil {
		p.pending = map[string]string{}
	}
	p.pending[name] = argument
	return nil
}

func (p *parser) addCommand(kind Kind, command string) error {
	if len(p.pending) > 0 {
		return errNoBlock
	}

	// A list is hard to read on one line, and bash does not report the failure of a in "a && b; c".
	if strings.Contains(command, "&&") || strings.Contains(command, "; ") {
		return errors.New("give each command its own directive, or move them to a function")
	}
	p.blocks = append(p.blocks, Block{Line: p.line, Kind: kind, Language: "sh", Text: command + "\n"})
	return nil
}

func (p *parser) addBlock(language string, body []string, indent string) error {
	b := Block{Line: p.line, Language: language, Directives: p.pending}
	p.pending = nil
	if slices.Contains([]string{"", "bash", "console"}, language) {
		b.Language = "sh"
	}
	for _, line := range body {
		b.Text += strings.TrimPrefix(line, indent) + "\n"
	}
	b.Kind = kindOf(b)

	for _, name := range slices.Sorted(maps.Keys(b.Directives)) {
		if allowed := allowedDirectives[b.Kind]; !slices.Contains(allowed, name) {
			return fmt.Errorf("%q has no effect on this block (%s), which takes only %q", name, b.Kind, allowed)
		}
	}
	for word := range strings.FieldsSeq(b.Directives["varies"]) {
		if !strings.Contains(b.Text, word) {
			return fmt.Errorf("%q varies, but the block does not show it", word)
		}
	}
	p.blocks = append(p.blocks, b)
	return nil
}

func kindOf(b Block) Kind {
	for _, kind := range []Kind{Skip, Covered, File, OutputOf, Serves} {
		if b.Has(string(kind)) {
			return kind
		}
	}
	switch {
	case b.Language != "sh":
		return Program
	case strings.HasPrefix(b.Text, "$ "):
		return ShellSession
	case strings.HasPrefix(b.Text, "> "):
		return RedisSession
	default:
		return Program
	}
}
