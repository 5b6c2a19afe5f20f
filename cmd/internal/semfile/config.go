package semfile

import (
	"slices"

	"go.yaml.in/yaml/v3"
)

// ReadConfig returns the values of the top-level keys of the server's configuration. Each key must be one of known, and
// stand only once. The YAML library's own check for that compares every pair of keys, and reports each equal pair.
func ReadConfig(root *yaml.Node, known []string) (map[string]*yaml.Node, error) {
	if root.Kind != yaml.MappingNode {
		return nil, errorAt(root.Line, `expected keys and values, such as "max-clients: 100"`)
	}

	root = withoutAnchors(root, known)
	for pair := range slices.Chunk(root.Content, 2) {
		name := resolve(pair[0]).Value
		if !slices.Contains(known, name) && pair[0].Tag != mergeTag {
			return nil, errorAt(pair[0].Line, "unknown setting %.60q", name) // there are too many to list
		}
	}

	m, err := newMappingReader(known).read(root)
	return m.values, err
}
