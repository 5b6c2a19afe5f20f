package main

import (
	"errors"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/semserver/semserver/cmd/internal/semfile"
	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/redisbackend"
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server"
)

// loadTemplates reads the section "semaphores" of the file.
func (c *config) loadTemplates(section *yaml.Node) error {
	// One template too many is enough for checkServer to refuse the file. Parsing thousands more would only cost memory.
	list := *section
	list.Content = list.Content[:min(len(list.Content), semaphore.MaxTemplates+1)]

	entries, err := semfile.ParseTemplates(&list)
	if err != nil {
		return err
	}

	var text strings.Builder
	for _, entry := range entries {
		if entry.MinToken != 0 {
			return entry.Errorf("min-token", "a template cannot have a min-token; set it with semctl apply")
		}

		template := &semaphore.Template{Capacity: entry.Capacity, Settings: entry.Settings}
		c.server.Templates = append(c.server.Templates, command.TemplateRule{Pattern: entry.Name, Template: template})
		fmt.Fprintf(&text, "%q %v ", entry.Name, *template)
	}

	// A reload compares this text. The section's own text would hide a change in an anchor outside of it.
	if len(entries) > 0 {
		c.fromFile[semfile.Section] = text.String()
	}
	c.fileTemplates = entries
	return nil
}

// checkServer validates cfg together with the templates of c. A reload passes the cfg that the server is running with.
func (c *config) checkServer(cfg server.Config, redisMode bool) error {
	cfg.Templates = c.server.Templates
	err := cfg.Validate()
	if invalid, ok := errors.AsType[*command.TemplateError](err); ok {
		return c.locateTemplate(invalid)
	}
	if err != nil || !redisMode {
		return err
	}

	for i, rule := range cfg.Templates {
		if err := redisbackend.CheckTemplate(rule.Template); err != nil {
			return c.locateTemplate(&command.TemplateError{Index: i, Pattern: rule.Pattern, Err: err})
		}
	}
	return nil
}

// locateTemplate adds the line that the template came from.
func (c *config) locateTemplate(err *command.TemplateError) error {
	return fmt.Errorf("--config %s: %w", c.file, c.fileTemplates[err.Index].Errorf("match", "%w", err))
}
