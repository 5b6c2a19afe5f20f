package semfile

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/semserver/semserver/internal/glob"
)

// Section is the top-level key under which the entries stand.
const Section = "semaphores"

// literalKey is the key of Entry.Literal and Group.Literal. It is no setting, so the tables in keys.go lack it.
const literalKey = "literal"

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

	known := []string{Section}
	top, err := newMappingReader(known).read(withoutAnchors(root, known))
	if err != nil {
		return nil, err
	}
	if top.values[Section] == nil {
		return nil, errorAt(top.Line, "%s is missing", Section)
	}
	return parseList(top.values[Section], Section, newParser("name", literalKey, "groups").parseSemaphore)
}

// ParseFile is like Parse, but puts the name of the file into its error and into each Position.
func ParseFile(name string, r io.Reader) ([]Entry, error) {
	entries, err := Parse(r)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}

	for i := range entries {
		entries[i].File = name
		for j := range entries[i].Groups {
			entries[i].Groups[j].File = name
		}
	}
	return entries, nil
}

// CheckDistinct returns an error if the entries of several files list a semaphore twice.
func CheckDistinct(entries []Entry) error {
	positions := map[string]Position{} // by name
	for _, e := range entries {
		if first, seen := positions[e.Name]; seen {
			return e.Errorf("", "%q is listed twice, first on line %d of %s", e.Name, first.Line, first.File)
		}
		positions[e.Name] = e.Position
	}
	return nil
}

// ParseTemplates reads the value of Section in the server's configuration. Its entries have a well-formed glob in
// "match", which becomes Entry.Name. They need no capacity, and have no groups. It returns them in the order of the
// file. The globs differ.
func ParseTemplates(list *yaml.Node) ([]Entry, error) {
	return parseList(list, Section, newParser("match").parseTemplate)
}

// maxAliasedGroups limits the groups that aliases add to a file. Each use of an alias copies its list, so a file of
// a few hundred kilobytes could otherwise take many gigabytes.
const maxAliasedGroups = 100_000

// parser parses the entries of one file.
type parser struct {
	nameKey string // of an entry
	entries *mappingReader
	groups  *mappingReader

	groupLists    map[*yaml.Node][]Group // each is parsed only once, however many entries use it
	aliasedGroups int                    // the groups in all further uses of those lists
}

// newParser returns a parser for entries that have their name under nameKey. extraKeys are allowed besides the settings.
func newParser(nameKey string, extraKeys ...string) *parser {
	return &parser{
		nameKey:    nameKey,
		entries:    newMappingReader([]string{nameKey}, keyNames(new(Entry).keys()), extraKeys),
		groups:     newMappingReader([]string{"name"}, keyNames(new(Group).keys()), []string{literalKey}),
		groupLists: map[*yaml.Node][]Group{},
	}
}

func (p *parser) parseSemaphore(node *yaml.Node) (Entry, error) {
	if key := findKey(node, "match"); key != nil {
		return Entry{}, errorAt(key.Line, `"match" makes a template, which belongs in the server's --config file; here, an entry needs a "name"`)
	}

	e, err := p.parseEntry(node)
	if err != nil {
		return Entry{}, err
	}
	if !e.Capacity.Set {
		return Entry{}, errorAt(e.Line, "capacity is missing")
	}
	return e, nil
}

func (p *parser) parseTemplate(node *yaml.Node) (Entry, error) {
	if key := findKey(node, "name"); key != nil {
		return Entry{}, errorAt(key.Line, `a template has a pattern in "match" instead of a "name"; to load a file with names, use semctl apply`)
	}
	if key := findKey(node, "groups"); key != nil {
		return Entry{}, errorAt(key.Line, "a template cannot list groups; set defaults for all groups with group-limit, group-rate "+
			"and group-budget, or list the groups of a named semaphore in a file for semctl apply")
	}

	e, err := p.parseEntry(node)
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

func (p *parser) parseEntry(node *yaml.Node) (Entry, error) {
	var e Entry
	m, err := p.entries.read(node)
	if err != nil {
		return Entry{}, err
	}
	e.Position = m.Position

	e.Name, err = m.name(p.nameKey)
	if err != nil {
		return Entry{}, err
	}
	if e.Name == "" {
		return Entry{}, e.Errorf(p.nameKey, "%s is empty", p.nameKey)
	}
	e.Literal, err = m.flag(literalKey)
	if err != nil {
		return Entry{}, err
	}

	if err := m.parse(e.keys()); err != nil {
		return Entry{}, err
	}
	if err := e.CheckLease(); err != nil {
		return Entry{}, e.Errorf("lease", "%w", err)
	}

	if list := m.values["groups"]; list != nil {
		e.Groups, err = p.parseGroups(list, e.Line)
	}
	return e, err
}

// parseGroups parses the groups of the entry on a line.
func (p *parser) parseGroups(list *yaml.Node, line int) ([]Group, error) {
	if groups, seen := p.groupLists[list]; seen {
		p.aliasedGroups += len(groups)
		if p.aliasedGroups > maxAliasedGroups {
			return nil, errorAt(line, "aliases can add at most %d groups to one file", maxAliasedGroups)
		}
		return slices.Clone(groups), nil
	}

	groups, err := parseList(list, "groups", p.parseGroup)
	p.groupLists[list] = groups
	return groups, err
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

func (p *parser) parseGroup(node *yaml.Node) (Group, error) {
	var g Group
	m, err := p.groups.read(node)
	if err != nil {
		return Group{}, err
	}
	g.Position = m.Position

	g.Name, err = m.name("name")
	if err != nil {
		return Group{}, err
	}
	g.Literal, err = m.flag(literalKey)
	if err != nil {
		return Group{}, err
	}
	err = m.parse(g.keys())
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
