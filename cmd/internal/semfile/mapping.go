package semfile

import (
	"encoding/base64"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/semserver/semserver/semaphore"
)

// mergeTag marks the key "<<", which adds the keys of other mappings.
const mergeTag = "!!merge"

// maxValueBytes fits the longest name in base64. Without a limit, each alias of a long value would cost its whole length.
const maxValueBytes = 2 * semaphore.MaxName

// withoutAnchors returns a copy of a file's root without the unknown keys that only define values for aliases. Those are mappings
// with an anchor, as in "defaults: &defaults", and keys that start with "x-", as in Docker Compose. A misspelled setting has
// neither form.
func withoutAnchors(root *yaml.Node, known []string) *yaml.Node {
	if root.Kind != yaml.MappingNode {
		return root
	}

	rest := *root
	rest.Content = nil
	for pair := range slices.Chunk(root.Content, 2) {
		isKnown := slices.Contains(known, pair[0].Value) || pair[0].Tag == mergeTag
		isAnchoredMapping := pair[1].Kind == yaml.MappingNode && pair[1].Anchor != ""
		holdsAnchors := isAnchoredMapping || strings.HasPrefix(pair[0].Value, "x-")
		if isKnown || !holdsAnchors {
			rest.Content = append(rest.Content, pair...)
		}
	}
	return &rest
}

// mapping is a YAML mapping whose keys are known and differ. It includes the merged keys.
type mapping struct {
	Position
	values map[string]*yaml.Node // no aliases
}

// mappingReader reads the mappings of one kind, such as groups, in one file.
type mappingReader struct {
	known []string // the keys that are allowed; errors name the first as an example

	// anchored has the mappings that aliases can name. Reading each only once keeps the time linear, however merges are
	// nested. The value is nil while the mapping is being read.
	anchored map[*yaml.Node]*mapping
}

func newMappingReader(known ...[]string) *mappingReader {
	return &mappingReader{known: slices.Concat(known...), anchored: map[*yaml.Node]*mapping{}}
}

// read returns the mapping that a node is, or is an alias of. The caller must not change its maps.
func (r *mappingReader) read(node *yaml.Node) (mapping, error) {
	line := node.Line
	node = resolve(node)
	if node.Kind != yaml.MappingNode {
		return mapping{}, errorAt(line, "expected keys and values, starting with \"%s:\"", r.known[0])
	}
	if node.Anchor == "" {
		return r.readPairs(node)
	}

	earlier, seen := r.anchored[node]
	if seen && earlier == nil {
		return mapping{}, errorAt(line, "a mapping cannot merge itself")
	}
	if !seen {
		r.anchored[node] = nil
		m, err := r.readPairs(node)
		if err != nil {
			return mapping{}, err
		}
		r.anchored[node] = &m
	}

	m := *r.anchored[node]
	m.Line = line
	return m, nil
}

func (r *mappingReader) readPairs(node *yaml.Node) (mapping, error) {
	m := mapping{Position: Position{Line: node.Line, keyLines: map[string]int{}}, values: map[string]*yaml.Node{}}
	var merged *yaml.Node
	for pair := range slices.Chunk(node.Content, 2) {
		line := pair[0].Line
		if pair[0].Tag == mergeTag && merged != nil {
			return mapping{}, errorAt(line, "<< is given twice; to merge several mappings, write <<: [*a, *b]")
		}
		if pair[0].Tag == mergeTag {
			merged = pair[1]
			continue
		}

		name := resolve(pair[0]).Value
		if !slices.Contains(r.known, name) {
			return mapping{}, errorAt(line, "unknown key %.60q; expected one of: %s", name, strings.Join(r.known, ", "))
		}
		if first, seen := m.keyLines[name]; seen {
			return mapping{}, errorAt(line, "%s is given twice, first on line %d", name, first)
		}
		m.keyLines[name] = line
		m.values[name] = resolve(pair[1])
	}

	if merged == nil {
		return m, nil
	}
	return m, r.merge(m, merged)
}

// merge adds to m the keys that it lacks, from the value of "<<". In a list, an earlier mapping wins.
func (r *mappingReader) merge(m mapping, value *yaml.Node) error {
	sources := []*yaml.Node{value}
	if value.Kind == yaml.SequenceNode {
		sources = value.Content
	}

	for _, node := range sources {
		if resolve(node).Kind != yaml.MappingNode {
			return errorAt(node.Line, "<< needs keys and values to merge, as in <<: *defaults")
		}
		source, err := r.read(node)
		if err != nil {
			return err
		}
		for name, value := range source.values {
			if m.values[name] == nil {
				m.values[name] = value
				m.keyLines[name] = source.keyLines[name]
			}
		}
	}
	return nil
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
			return m.Errorf(k.name, "invalid %s %.60q: %w", k.name, text, err)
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

// flag returns the value of an optional key that is true or false.
func (m mapping) flag(key string) (bool, error) {
	node := m.values[key]
	if node == nil {
		return false, nil
	}

	var value bool
	if node.Kind != yaml.ScalarNode || node.Decode(&value) != nil {
		return false, m.Errorf(key, "%s: expected true or false", key)
	}
	return value, nil
}

// text returns the value of a key as it is written, so that the name 007 does not become the number 7.
func (m mapping) text(key string) (string, error) {
	node := m.values[key]
	if node.Kind != yaml.ScalarNode || isNull(node) {
		return "", m.Errorf(key, "%s: expected a single value", key)
	}
	if len(node.Value) > maxValueBytes {
		return "", m.Errorf(key, "%s is too long", key)
	}

	switch node.Tag {
	case "!!str", "!!int", "!!float", "!!bool", "!!timestamp", mergeTag:
		return node.Value, nil
	case binaryTag:
		decoded, err := base64.StdEncoding.DecodeString(node.Value)
		if err != nil {
			return "", m.Errorf(key, "%s: %w", key, err)
		}
		return string(decoded), nil
	default:
		// Another tool may give "!env NAME" a meaning. Taking NAME literally would hide the mistake.
		return "", m.Errorf(key, "%s: unknown tag %.60q", key, node.Tag)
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
