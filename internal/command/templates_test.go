package command

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/glob"
	"github.com/semserver/semserver/semaphore"
)

func capacityTemplate(capacity int64) *semaphore.Template {
	return &semaphore.Template{Capacity: semaphore.SomeInt(capacity)}
}

func capacityRule(pattern string, capacity int64) TemplateRule {
	return TemplateRule{Pattern: pattern, Template: capacityTemplate(capacity)}
}

// numberedRules returns rules with different patterns.
func numberedRules(count int) (rules []TemplateRule) {
	for i := range count {
		rules = append(rules, capacityRule(fmt.Sprint(i), 1))
	}
	return rules
}

func TestLastTemplateIsInvalid(t *testing.T) {
	longLease := &semaphore.Template{Settings: semaphore.Settings{Lease: semaphore.Some(25 * time.Hour)}}
	for want, rules := range map[string][]TemplateRule{
		"CAPACITY is out of range":    {capacityRule("a", -1)},
		"length of the pattern":       {capacityRule("", 1)},
		"unclosed [":                  {capacityRule(`\[[a-z]*`, 1), capacityRule("[a", 1)},
		`"a?" comes first`:            {capacityRule("a?", 1), capacityRule("a?", 2)},
		`"llm-*" comes first`:         {capacityRule("llm-*", 1), capacityRule("llm-large", 2)},
		"longer than --max-lease 24h": {{Pattern: "a", Template: longLease}},
		"at most 1000 templates":      numberedRules(1001),
	} {
		err := testBounds.CheckTemplates(rules)
		invalid, ok := errors.AsType[*TemplateError](err)
		if !ok || invalid.Index != len(rules)-1 || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error about the last template that contains %q", err, want)
		}
	}
}

func TestPatternsMayOverlap(t *testing.T) {
	var rules []TemplateRule
	for _, pattern := range []string{"llm-large", "llm-*", `a\*`, `a\*b`, "b*c*", "b*", "*"} {
		rules = append(rules, capacityRule(pattern, 1))
	}
	if err := testBounds.CheckTemplates(rules); err != nil {
		t.Error(err)
	}
}

// TestFirstMatchingTemplateApplies compares the index with trying every rule in turn.
func TestFirstMatchingTemplateApplies(t *testing.T) {
	patterns := []string{"a", "ab", "abc", "a*", "ab*", "a?c", "a[bc]*", `a\*`, `\ab`, "*c", "?b", "b*c", "*"}
	keys := []string{"a", "ab", "abc", "abcd", "ac", "a*", "b", "bb", "bc", "c", "d"}
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		var rules []TemplateRule
		for _, i := range random.Perm(len(patterns))[:random.IntN(len(patterns))] {
			rules = append(rules, capacityRule(patterns[i], int64(i)))
		}
		var templates Templates
		templates.Set(rules)

		for _, key := range keys {
			var want *semaphore.Template
			matches := func(rule TemplateRule) bool { return glob.Compile(rule.Pattern).Match(key) }
			if i := slices.IndexFunc(rules, matches); i >= 0 {
				want = rules[i].Template
			}
			if got := templates.find(key); got != want {
				t.Fatalf("key %q, rules %v: got %v, want %v", key, rules, got, want)
			}
		}
	}
}
