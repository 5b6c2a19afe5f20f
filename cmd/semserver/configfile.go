package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"github.com/semserver/semserver/cmd/internal/semfile"
	"github.com/semserver/semserver/internal/filewatch"
)

var errEmptyFile = errors.New("the file has no settings; if that is intended, write {} into it")

// loadFile applies a YAML or JSON file whose keys are flag names, or "semaphores".
func (c *config) loadFile(flags *pflag.FlagSet) error {
	text, err := readConfigFile(c.file)
	if err != nil {
		return err
	}

	// This is what a failed attempt to generate the file leaves behind.
	isBlank := len(bytes.TrimSpace(text)) == 0
	if isBlank && c.file != os.DevNull {
		return errEmptyFile
	}

	root, err := semfile.Decode(bytes.NewReader(text))
	if err != nil {
		return err
	}
	if root == nil || root.Tag == "!!null" {
		c.onlyComments = true
		return nil
	}
	settings, err := semfile.ReadConfig(root, fileKeys(flags))
	if err != nil {
		return err
	}

	// Sorted, so that a file with several mistakes always reports the same one.
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		node := settings[name]
		if name == semfile.Section {
			if err := c.loadTemplates(node); err != nil {
				return err
			}
			continue
		}
		if err := c.setFromYAML(flags.Lookup(name), node); err != nil {
			return fmt.Errorf("line %d: %s: %w", node.Line, name, err)
		}
	}
	return nil
}

// readConfigFile returns the content of a file, which may be a pipe.
func readConfigFile(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // read-only

	text, err := io.ReadAll(io.LimitReader(file, filewatch.MaxSize+1))
	if len(text) > filewatch.MaxSize {
		return nil, fmt.Errorf("the file is larger than %d MiB", filewatch.MaxSize>>20)
	}
	return text, err
}

// fileKeys returns the keys that the file may have.
func fileKeys(flags *pflag.FlagSet) []string {
	keys := []string{semfile.Section}
	flags.VisitAll(func(f *pflag.Flag) {
		if lookupSetting(flags, f.Name) != nil && f.Name != "config" {
			keys = append(keys, f.Name)
		}
	})
	return keys
}

// setFromYAML passes scalars to the flag as written, so that "no" and "5s" need no quotes.
func (c *config) setFromYAML(f *pflag.Flag, node *yaml.Node) error {
	items := []*yaml.Node{node}
	if node.Kind == yaml.SequenceNode && isRepeatable(f) {
		items = node.Content
	}
	var values []string
	for _, item := range items {
		if item.Kind == yaml.AliasNode {
			item = item.Alias
		}
		if item.Kind != yaml.ScalarNode || item.Tag == "!!null" {
			return errors.New("expected a single value")
		}
		values = append(values, item.Value)
	}

	if !f.Changed {
		c.fromFile[f.Name] = fmt.Sprintf("%q", values) // never empty, and without comments and layout
	}
	return setIfUnset(f, values)
}
