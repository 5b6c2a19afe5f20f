package command

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/semserver/semserver/internal/glob"
	"github.com/semserver/semserver/semaphore"
)

// TemplateRule selects the template for the keys that match a Redis glob pattern.
type TemplateRule struct {
	Pattern  string
	Template *semaphore.Template
}

// TemplateError says which rule is invalid, so that the caller can name its place in a file.
type TemplateError struct {
	Index   int
	Pattern string
	Err     error
}

// Error returns the pattern and the reason.
func (e *TemplateError) Error() string { return fmt.Sprintf("template %q: %v", e.Pattern, e.Err) }

// Unwrap returns the reason.
func (e *TemplateError) Unwrap() error { return e.Err }

// CheckTemplates returns a *TemplateError for the first invalid rule.
func (b Bounds) CheckTemplates(rules []TemplateRule) error {
	for i, rule := range rules {
		if err := b.checkTemplate(rule, rules[:i]); err != nil {
			return &TemplateError{Index: i, Pattern: rule.Pattern, Err: err}
		}
	}
	return nil
}

// checkTemplate checks a rule, given the rules before it.
func (b Bounds) checkTemplate(rule TemplateRule, earlier []TemplateRule) error {
	if len(earlier) == semaphore.MaxTemplates {
		return fmt.Errorf("a server can have at most %d templates", semaphore.MaxTemplates)
	}
	if err := rule.Template.Check(); err != nil {
		return errors.New(err.Message)
	}
	if lease := rule.Template.Settings.Lease.Value; lease > b.MaxLease {
		return fmt.Errorf("lease %v is longer than --max-lease %v", lease, b.MaxLease)
	}

	if n := len(rule.Pattern); n < 1 || n > glob.MaxPattern {
		return fmt.Errorf("the length of the pattern must be between 1 and %d, not %d", glob.MaxPattern, n)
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
	if first == second {
		return true
	}
	prefix, endsWithStar := strings.CutSuffix(first, "*")
	isLiteral := glob.Prefix(prefix) == prefix
	return endsWithStar && isLiteral && strings.HasPrefix(second, prefix)
}

// Templates are the rules of a server. The first that matches a key applies. The zero value has none, and all methods are
// safe for concurrent use.
type Templates struct {
	index atomic.Pointer[templateIndex]
}

// templateIndex is a compiled list of rules. Every acquire searches it, so find tries a pattern only if the key
// starts with its literal prefix. It is immutable.
type templateIndex struct {
	byPrefix map[string][]compiledRule // each slice is in the order of the rules
	lengths  []int                     // the distinct lengths of the prefixes, ascending
}

type compiledRule struct {
	position int // index in the rules; the lowest one that matches wins
	pattern  *glob.Glob
	template *semaphore.Template
}

// Set replaces the rules for the requests that are parsed from now on. They must pass [Bounds.CheckTemplates].
func (t *Templates) Set(rules []TemplateRule) {
	index := &templateIndex{byPrefix: map[string][]compiledRule{}}
	for i, rule := range rules {
		prefix := glob.Prefix(rule.Pattern)
		compiled := compiledRule{position: i, pattern: glob.Compile(rule.Pattern), template: rule.Template}
		index.byPrefix[prefix] = append(index.byPrefix[prefix], compiled)
		index.lengths = append(index.lengths, len(prefix))
	}
	slices.Sort(index.lengths)
	index.lengths = slices.Compact(index.lengths)
	t.index.Store(index)
}

// find returns the template of the first rule that matches key, or nil.
func (t *Templates) find(key string) *semaphore.Template {
	index := t.index.Load()
	if index == nil {
		return nil
	}

	first := compiledRule{position: math.MaxInt}
	for _, length := range index.lengths {
		if length > len(key) {
			break
		}
		for _, rule := range index.byPrefix[key[:length]] {
			if rule.position < first.position && rule.pattern.Match(key) {
				first = rule
			}
		}
	}
	return first.template
}
