package semfile

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"sort"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/semserver/semserver/internal/glob"
	"github.com/semserver/semserver/semaphore"
)

// Section is the top-level key under which the entries stand.
const Section = "semaphores"

// Parse reads a file whose entries have a name and a capacity. It returns them in the order of the file. The names differ.
func Parse(r io.Reader) ([]Entry, error) {
	root, err := Decode(r)
	if err != nil {
		return nil, err
	}
	if root == nil {
		// This is what a failed export leaves behind, so it must not pass for an empty list.
		return nil, errors.New("the file is empty")
	}

	top, err := readMapping(root, []string{Section})
	if err != nil {
		return nil, err
	}
	if top.values[Section] == nil {
		return nil, errorAt(top.Line, "%s is missing", Section)
	}
	return parseSemaphores(top.values[Section])
}

// Decode returns the root of the only YAML document in r, or nil if there is none. A syntax error names its line.
func Decode(r io.Reader) (*yaml.Node, error) {
	// Stop reading at the first error, because the wrong file may be huge or endless.
	var consumed bytes.Buffer
	documents, err := decodeAll(io.TeeReader(r, &consumed))
	switch {
	case err != nil:
		return nil, locate(consumed.Bytes(), err)
	case len(documents) == 0:
		return nil, nil
	case len(documents) > 1:
		return nil, errorAt(documents[1].Line, "expected a single YAML document")
	}
	return documents[0].Content[0], nil
}

// decodeAll returns the YAML documents in r.
func decodeAll(r io.Reader) ([]*yaml.Node, error) {
	var documents []*yaml.Node
	decoder := yaml.NewDecoder(r)
	for {
		document := new(yaml.Node)
		err := decoder.Decode(document)
		if errors.Is(err, io.EOF) {
			return documents, nil
		}
		if err != nil {
			return nil, err
		}
		documents = append(documents, document)
	}
}

// libraryPrefix matches the start of the YAML library's errors.
var libraryPrefix = regexp.MustCompile(`^yaml: (line \d+: )?`)

// locate returns an error of decodeAll with its line. The library names no line for some errors, and for others an earlier
// one. So locate searches for the fewest lines that give the same error.
func locate(text []byte, syntaxErr error) error {
	lines := slices.Collect(bytes.Lines(text))
	culprit := sort.Search(len(lines), func(last int) bool {
		_, err := decodeAll(bytes.NewReader(bytes.Join(lines[:last+1], nil)))
		return err != nil && err.Error() == syntaxErr.Error()
	})

	problem := libraryPrefix.ReplaceAllString(syntaxErr.Error(), "")
	if culprit == len(lines) {
		return errors.New(problem) // no line is at fault, as when a read has failed
	}
	return errorAt(culprit+1, "invalid YAML: %s%s", problem, syntaxHint(lines[culprit]))
}

var (
	tabIndentation = regexp.MustCompile(`^ *\t`)
	unquotedGlob   = regexp.MustCompile(`\bmatch: +[*\[]`) // to YAML, this starts an alias or a list
)

// syntaxHint names the fix for a common mistake in a line, or returns "". The library describes only the state of its parser.
func syntaxHint(line []byte) string {
	switch {
	case tabIndentation.Match(line):
		return "; indent with spaces, not tabs"
	case unquotedGlob.Match(line):
		return "; put the pattern in quotes"
	default:
		return ""
	}
}

// ParseTemplates reads the value of Section in the server's configuration. Its entries have a well-formed glob in
// "match", which becomes Entry.Name. They need no capacity, and have no groups. It returns them in the order of the
// file. The globs differ.
func ParseTemplates(list *yaml.Node) ([]Entry, error) {
	return parseList(list, Section, parseTemplate)
}

// maxAliasedGroups limits the groups that aliases add to a file. Each use of an alias copies its list, so a file of
// a few hundred kilobytes could otherwise take many gigabytes.
const maxAliasedGroups = 100_000

// parseSemaphores parses the value of Section.
func parseSemaphores(list *yaml.Node) ([]Entry, error) {
	aliased := 0
	return parseList(list, Section, func(node *yaml.Node) (Entry, error) {
		for _, child := range node.Content {
			if child.Kind != yaml.AliasNode {
				continue
			}
			aliased += len(child.Alias.Content)
			if aliased > maxAliasedGroups {
				return Entry{}, errorAt(child.Line, "aliases can add at most %d groups to one file", maxAliasedGroups)
			}
		}
		return parseSemaphore(node)
	})
}

func parseSemaphore(node *yaml.Node) (Entry, error) {
	if key := findKey(node, "match"); key != nil {
		return Entry{}, errorAt(key.Line, `"match" makes a template, which belongs in the server's --config file; here, an entry needs a "name"`)
	}

	e, err := parseEntry(node, "name", "groups")
	if err != nil {
		return Entry{}, err
	}
	if !e.Capacity.Set {
		return Entry{}, errorAt(e.Line, "capacity is missing")
	}
	return e, nil
}

func parseTemplate(node *yaml.Node) (Entry, error) {
	if key := findKey(node, "name"); key != nil {
		return Entry{}, errorAt(key.Line, `a template has a pattern in "match" instead of a "name"; to load a file with names, use semctl apply`)
	}
	if key := findKey(node, "groups"); key != nil {
		return Entry{}, errorAt(key.Line, "a template cannot list groups; set defaults for all groups with group-limit, group-rate "+
			"and group-budget, or list the groups of a named semaphore in a file for semctl apply")
	}

	e, err := parseEntry(node, "match")
	if err != nil {
		return Entry{}, err
	}
	if !glob.Valid(e.Name) {
		return Entry{}, e.Errorf("match", `match: %q has a [ without a ], or ends with a \`, e.Name)
	}
	return e, nil
}

// findKey returns the node of a key, or nil if node is not a mapping that has it.
func findKey(node *yaml.Node, key string) *yaml.Node {
	if node.Kind != yaml.MappingNode {
		return nil
	}
	for pair := range slices.Chunk(node.Content, 2) {
		if pair[0].Value == key {
			return pair[0]
		}
	}
	return nil
}

// parseEntry parses an entry that has its name under nameKey. extraKeys are allowed besides the settings.
func parseEntry(node *yaml.Node, nameKey string, extraKeys ...string) (Entry, error) {
	var e Entry
	keys := e.keys()
	m, err := readMapping(node, slices.Concat([]string{nameKey}, keyNames(keys), extraKeys))
	if err != nil {
		return Entry{}, err
	}
	e.Position = m.Position

	e.Name, err = m.name(nameKey)
	if err != nil {
		return Entry{}, err
	}
	if e.Name == "" {
		return Entry{}, e.Errorf(nameKey, "%s is empty", nameKey)
	}

	if err := m.parse(keys); err != nil {
		return Entry{}, err
	}
	if err := e.CheckLease(); err != nil {
		return Entry{}, e.Errorf("lease", "%w", err)
	}

	if groups := m.values["groups"]; groups != nil {
		e.Groups, err = parseList(groups, "groups", parseGroup)
	}
	return e, err
}

// CheckLease returns an error if the default lease is longer than the maximum. A server would reject such settings.
func (e Entry) CheckLease() error {
	lease := e.Settings.Lease.Value
	maxLease := e.Settings.MaxLease.Value
	if maxLease > 0 && lease > maxLease {
		return fmt.Errorf("lease %s exceeds max-lease %s", FormatDuration(lease), FormatDuration(maxLease))
	}
	return nil
}

func parseGroup(node *yaml.Node) (Group, error) {
	var g Group
	keys := g.keys()
	m, err := readMapping(node, append([]string{"name"}, keyNames(keys)...))
	if err != nil {
		return Group{}, err
	}
	g.Position = m.Position

	g.Name, err = m.name("name")
	if err != nil {
		return Group{}, err
	}
	err = m.parse(keys)
	return g, err
}

func keyNames(keys []key) []string {
	names := make([]string, len(keys))
	for i, k := range keys {
		names[i] = k.name
	}
	return names
}

// item is an Entry or a Group.
type item interface{ itemName() string }

func (e Entry) itemName() string { return e.Name }
func (g Group) itemName() string { return g.Name }

// parseList parses the items under listKey, whose names must differ. A key without a value is an empty list.
func parseList[T item](list *yaml.Node, listKey string, parseItem func(*yaml.Node) (T, error)) ([]T, error) {
	list = resolve(list)
	if isNull(list) {
		return nil, nil
	}
	if list.Kind != yaml.SequenceNode {
		return nil, errorAt(list.Line, "%s: expected a list", listKey)
	}

	var items []T
	firstLines := map[string]int{} // by name
	for _, node := range list.Content {
		parsed, err := parseItem(node)
		if err != nil {
			return nil, err
		}

		name := parsed.itemName()
		if first, seen := firstLines[name]; seen {
			return nil, errorAt(node.Line, "%q is listed twice, first on line %d", name, first)
		}
		firstLines[name] = node.Line
		items = append(items, parsed)
	}
	return items, nil
}

// mapping is a YAML mapping whose keys are known and differ.
type mapping struct {
	Position
	values map[string]*yaml.Node // no aliases
}

func readMapping(node *yaml.Node, known []string) (mapping, error) {
	m := mapping{Position: Position{Line: node.Line, keyLines: map[string]int{}}, values: map[string]*yaml.Node{}}
	node = resolve(node)
	if node.Kind != yaml.MappingNode {
		return mapping{}, errorAt(m.Line, "expected keys and values, starting with \"%s:\"", known[0])
	}

	for pair := range slices.Chunk(node.Content, 2) {
		name := resolve(pair[0]).Value
		line := pair[0].Line
		if !slices.Contains(known, name) {
			return mapping{}, errorAt(line, "unknown key %q; expected one of: %s", name, strings.Join(known, ", "))
		}
		if first, seen := m.keyLines[name]; seen {
			return mapping{}, errorAt(line, "%s is given twice, first on line %d", name, first)
		}
		m.keyLines[name] = line
		m.values[name] = resolve(pair[1])
	}
	return m, nil
}

// parse passes the values to their keys.
func (m mapping) parse(keys []key) error {
	for _, k := range keys {
		if m.values[k.name] == nil {
			continue
		}
		text, err := m.text(k.name)
		if err != nil {
			return err
		}
		if err := k.parse(text); err != nil {
			return m.Errorf(k.name, "invalid %s %q: %w", k.name, text, err)
		}
	}
	return nil
}

// name returns the value of a required key that names a semaphore or a group.
func (m mapping) name(key string) (string, error) {
	if m.values[key] == nil {
		return "", errorAt(m.Line, "%s is missing", key)
	}
	name, err := m.text(key)
	if err != nil {
		return "", err
	}
	if len(name) > semaphore.MaxName {
		return "", m.Errorf(key, "%s is longer than %d bytes", key, semaphore.MaxName)
	}
	return name, nil
}

// text returns the value of a key as it is written, so that the name 007 does not become the number 7.
func (m mapping) text(key string) (string, error) {
	node := m.values[key]
	if node.Kind != yaml.ScalarNode || isNull(node) {
		return "", m.Errorf(key, "%s: expected a single value", key)
	}

	switch node.Tag {
	case "!!str", "!!int", "!!float", "!!bool", "!!timestamp", "!!merge":
		return node.Value, nil
	case binaryTag:
		decoded, err := base64.StdEncoding.DecodeString(node.Value)
		if err != nil {
			return "", m.Errorf(key, "%s: %w", key, err)
		}
		return string(decoded), nil
	default:
		// Another tool may give "!env NAME" a meaning. Taking NAME literally would hide the mistake.
		return "", m.Errorf(key, "%s: unknown tag %q", key, node.Tag)
	}
}

// resolve returns the node that an alias stands for, and any other node unchanged.
func resolve(node *yaml.Node) *yaml.Node {
	if node.Kind == yaml.AliasNode {
		return node.Alias
	}
	return node
}

func isNull(node *yaml.Node) bool { return node.Tag == "!!null" }
