package server

import (
	"errors"
	"fmt"
	"strings"

	"github.com/semserver/semserver/internal/glob"
	"github.com/semserver/semserver/semaphore"
)

// TemplateRule selects the template for the keys that match a Redis glob pattern.
type TemplateRule struct {
	Pattern  string
	Template *semaphore.Template
}

// TemplateError says which of [Config.Templates] is invalid, so that the caller can name its place in a file.
type TemplateError struct {
	Index   int
	Pattern string
	Err     error
}

// Error returns the pattern and the reason.
func (e *TemplateError) Error() string { return fmt.Sprintf("template %q: %v", e.Pattern, e.Err) }

// Unwrap returns the reason.
func (e *TemplateError) Unwrap() error { return e.Err }

// checkTemplates returns a *TemplateError for the first invalid template.
func (c Config) checkTemplates() error {
	groups := 0
	for i, rule := range c.Templates {
		groups += len(rule.Template.Groups)
		if err := c.checkTemplate(rule, c.Templates[:i], groups); err != nil {
			return &TemplateError{Index: i, Pattern: rule.Pattern, Err: err}
		}
	}
	return nil
}

// checkTemplate checks the rule that follows earlier. groups is the number of groups in all of them.
func (c Config) checkTemplate(rule TemplateRule, earlier []TemplateRule, groups int) error {
	if len(earlier) == semaphore.MaxTemplates {
		return fmt.Errorf("a server can have at most %d templates", semaphore.MaxTemplates)
	}
	if err := rule.Template.Check(); err != nil {
		return errors.New(err.Message)
	}
	if groups > semaphore.MaxTemplateGroupsAll {
		return fmt.Errorf("all templates together can have at most %d groups", semaphore.MaxTemplateGroupsAll)
	}
	if lease := rule.Template.Settings.Lease.Value; lease > c.MaxLease {
		return fmt.Errorf("lease %v is longer than --max-lease %v", lease, c.MaxLease)
	}

	if err := checkRange("the length of the pattern", len(rule.Pattern), 1, glob.MaxPattern); err != nil {
		return err
	}
	if !glob.Valid(rule.Pattern) {
		return errors.New("the pattern has an unclosed [ or a trailing backslash")
	}
	for _, other := range earlier {
		if hides(other.Pattern, rule.Pattern) {
			return fmt.Errorf("it would never apply, because %q comes first and matches the same names", other.Pattern)
		}
	}
	return nil
}

// hides reports whether first matches every key that second matches. It recognizes only the usual mistake, as in
// "llm-*" before "llm-large".
func hides(first, second string) bool {
	prefix, endsWithStar := strings.CutSuffix(first, "*")
	if endsWithStar && strings.HasPrefix(second, prefix) {
		return first == second || !strings.ContainsAny(prefix, `*?[\`)
	}
	return first == second
}

// templateList is a compiled list of rules.
type templateList []compiledRule

type compiledRule struct {
	pattern  *glob.Glob
	template *semaphore.Template
}

// find returns the template of the first rule that matches key, or nil.
func (list templateList) find(key string) *semaphore.Template {
	for _, rule := range list {
		if rule.pattern.Match(key) {
			return rule.template
		}
	}
	return nil
}

// SetTemplates replaces [Config.Templates] for the requests that arrive from now on. Existing semaphores keep their
// settings. The rules must be those of a Config that passes Validate.
func (s *Server) SetTemplates(rules []TemplateRule) {
	list := make(templateList, len(rules))
	for i, rule := range rules {
		list[i] = compiledRule{pattern: glob.Compile(rule.Pattern), template: rule.Template}
	}
	s.templates.Store(&list)
}
