package semfile

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/semserver/semserver/semaphore"
)

// withoutPositions clears the positions in entries, so that they can be compared.
func withoutPositions(entries []Entry) []Entry {
	for i := range entries {
		entries[i].Position = Position{}
		for j := range entries[i].Groups {
			entries[i].Groups[j].Position = Position{}
		}
	}
	return entries
}

func TestParse(t *testing.T) {
	entries, err := Parse(strings.NewReader(`
semaphores:
  - name: llm
    capacity: 100
    rate-burst: 5
    rate: 950/1m
    budget: 2000/1h
    lease: 1500us
    idle: 0
    min-token: 1797492548241960
    groups: &tenants
      - {name: "", limit: 0, weight: 3}
  - {"name": 007, "capacity": "0", "groups": *tenants}
`))
	if err != nil {
		t.Fatal(err)
	}

	if got := entries[0].Errorf("lease", "too long").Error(); got != "line 8: too long" {
		t.Errorf("got the error %q", got)
	}
	if got := entries[0].Groups[0].Errorf("rate", "absent").Error(); got != "line 12: absent" {
		t.Errorf("got the error %q", got)
	}

	tenants := []Group{{Limit: semaphore.SomeInt(0), Weight: semaphore.SomeInt(3)}}
	settings := semaphore.Settings{
		Lease:  semaphore.Some(2 * time.Millisecond),
		Idle:   semaphore.Some(0),
		Rate:   semaphore.NewRate(950, time.Minute, 5),
		Budget: semaphore.NewBudget(2000, time.Hour, 100),
	}
	want := []Entry{
		{Name: "llm", Capacity: semaphore.SomeInt(100), Settings: settings, MinToken: 1797492548241960, Groups: tenants},
		{Name: "007", Capacity: semaphore.SomeInt(0), Groups: tenants},
	}
	if got := withoutPositions(entries); !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

// wantSameEntries checks that two files mean the same.
func wantSameEntries(t *testing.T, file, plain string) {
	t.Helper()
	got, err := Parse(strings.NewReader(file))
	if err != nil {
		t.Fatal(err)
	}
	want, err := Parse(strings.NewReader(plain))
	if err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(withoutPositions(got), withoutPositions(want)) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestNoneSwitchesOffButDoesNotStopAGroup(t *testing.T) {
	wantSameEntries(t, `
semaphores:
  - {name: a, capacity: 1, idle: none, rate: none, rate-burst: none, group-limit: none, max-waiters: None,
     groups: [{name: g, limit: none, budget: none}]}
`, `
semaphores:
  - {name: a, capacity: 1, idle: 0, rate: 0, group-limit: 0, max-waiters: 0, groups: [{name: g, budget: 0}]}
`)
}

func TestMerges(t *testing.T) {
	wantSameEntries(t, `
defaults: &defaults {capacity: 5, lease: 1m, rate: 10/s}
x-more:
  - &slow {<<: *defaults, rate: 1/s}
  - &tenant {limit: 2}
semaphores:
  - &first
    lease: 2m
    <<: *defaults
    name: a
    groups: [{<<: *tenant, name: g}]
  - {name: b, <<: [*slow, *first]}
`, `
semaphores:
  - {name: a, capacity: 5, lease: 2m, rate: 10/s, groups: [{name: g, limit: 2}]}
  - {name: b, capacity: 5, lease: 1m, rate: 1/s, groups: [{name: g, limit: 2}]}
`)
}

// A parser that followed each merge would take 2^1000 steps.
func TestNestedMergesAreReadOnce(t *testing.T) {
	var file strings.Builder
	file.WriteString("x-0: &m0 {capacity: 1}\n")
	for i := range 1000 {
		fmt.Fprintf(&file, "x-%d: &m%[1]d {<<: [*m%d, *m%[2]d]}\n", i+1, i)
	}
	file.WriteString("semaphores: [{name: a, <<: *m1000}]")

	wantSameEntries(t, file.String(), "semaphores: [{name: a, capacity: 1}]")
}

func TestAliasedGroupsAreReadOnce(t *testing.T) {
	allocations := func(n int) float64 {
		var file strings.Builder
		fmt.Fprintf(&file, "x-a: &a {limit: 1}\nx-all: &all [{name: g, <<: [%s]}]\nsemaphores:\n", strings.Repeat("{<<: *a},", n))
		for i := range n {
			fmt.Fprintf(&file, "- {name: %d, capacity: 1, groups: *all}\n", i)
		}
		return testing.AllocsPerRun(1, func() {
			if _, err := Parse(strings.NewReader(file.String())); err != nil {
				t.Fatal(err)
			}
		})
	}

	if small, large := allocations(50), allocations(500); large > 15*small {
		t.Errorf("ten times the file takes %.0f allocations instead of %.0f", large, small)
	}
}

func TestErrorsStayShort(t *testing.T) {
	long := strings.Repeat("x", 100_000)
	for _, value := range []string{"lease: " + long, "lease: " + long[:2000], "lease: *" + long, "lease: !" + long + " 1s", "? " + long} {
		_, err := Parse(strings.NewReader("semaphores:\n- name: a\n  " + value))
		if err == nil || len(err.Error()) > 400 || !strings.HasPrefix(err.Error(), "line 3: ") {
			t.Errorf("%.20s: got %.500v", value, err)
		}
	}
}

func TestParseNamesTheLine(t *testing.T) {
	const start = "semaphores:\n- name: a\n  capacity: 1\n"
	for _, test := range []struct{ file, want string }{
		{"# nothing", "the file is empty"},
		{"{}", "line 1: semaphores is missing"},
		{"- name: a", `line 1: expected keys and values, starting with "semaphores:"`},
		{"semaphores:\n  a: 1", "line 2: semaphores: expected a list"},
		{start + "listen: x", `line 4: unknown key "listen"`},
		{start + "---\n" + start, "line 4: expected a single YAML document"},
		{start + "  lease: a: b", "line 4: invalid YAML: mapping values are not allowed"},
		{"a: b: c", "line 1: invalid YAML"},
		{start + "\tlease: 1s\n  idle: 1h", "line 4: invalid YAML: found a tab"},
		{start + " lease: 1s\n  idle: 1h", "line 4: invalid YAML"},
		{start + "- name: \xff\n  capacity: 1", "line 4: invalid YAML: invalid leading UTF-8"},
		{start + "- name: 'b\n  capacity: 1\n", "line 4: invalid YAML"},
		{start + "  groups: *none\n  idle: 1h", "line 4: invalid YAML: unknown anchor"},
		{start + strings.Repeat("#\n", 2000) + "\tlease: 1s\n", "line 2004: invalid YAML"},
		{start + "- name: 'b\n" + strings.Repeat("  capacity: 1\n", 2000), "line 4: invalid YAML"},
		{start + "  literal: maybe", "line 4: literal: expected true or false"},
		{"```yaml\n" + start, "line 1: invalid YAML: found character that cannot start any token; remove the fence"},
		{"semaphores:\n- name:\u00a0a\n  capacity: 1", "replace the no-break space"},
		{start + "  <<: 5", "line 4: << needs keys and values"},
		{start + "  <<: {}\n  <<: {}", "line 5: << is given twice"},
		{start + "- &b {name: b, <<: *b}", "line 4: a mapping cannot merge itself"},
		{start + "defaults: {lease: 1s}", `line 4: unknown key "defaults"`},
		{"d: &d {leese: 1s}\n" + start + "  <<: *d", `line 1: unknown key "leese"`},
		{"d: &d {lease: 30}\n" + start + "  <<: *d", `line 1: invalid lease "30"`},
		{start + "- b", `line 4: expected keys and values, starting with "name:"`},
		{start + "- capacity: 1", "line 4: name is missing"},
		{start + "- name: b", "line 4: capacity is missing"},
		{start + "- {name: b, capacity: none}", `line 4: invalid capacity "none"`},
		{start + "- match: b*", `line 4: "match" makes a template, which belongs in the server's --config file`},
		{start + "- nmae: b", `line 4: unknown key "nmae"; expected one of: name, capacity, lease,`},
		{"semaphores:\n\t- name: a", "line 2: invalid YAML: found character that cannot start any token; indent with spaces"},
		{start + `- name: ""`, "line 4: name is empty"},
		{start + "- name: null", "line 4: name: expected a single value"},
		{start + "- name: !env NAME", `line 4: name: unknown tag "!env"`},
		{start + "- name: !!binary a", "line 4: name: illegal base64"},
		{start + "- name: " + strings.Repeat("x", 1025), "line 4: name is longer than 1024 bytes"},
		{start + "- {name: a, capacity: 2}", `line 4: "a" is listed twice, first on line 2`},
		{start + "  capacity: 1", "line 4: capacity is given twice, first on line 3"},
		{start + "  lease:", "line 4: lease: expected a single value"},
		{start + "  lease: [1s]", "line 4: lease: expected a single value"},
		{start + "  lease: 30", `line 4: invalid lease "30": must be a duration`},
		{start + "  idle: -1s", "line 4: invalid idle \"-1s\": must be at least 0s"},
		{start + "  idle: 876001h", "must be at most 876000h"},
		{start + "  lease: 2m\n  max-lease: 1m", "line 4: lease 2m exceeds max-lease 1m"},
		{start + "  max-waiters: 9007199254740992", "must be an integer from 0 to 9007199254740991"},
		{start + "  min-token: 4503599627370497", "must be an integer from 0 to 4503599627370496"},
		{start + "  rate: 5", "must be an amount per period"},
		{start + "  rate: 0/1s", "the amount must be an integer from 1"},
		{start + "  rate: 1/0s", "the period must be at least 1ms"},
		{start + "  budget: 1/745h", "the period must be at most 744h"},
		{start + "  rate: 0\n  rate-burst: 2", `line 5: invalid rate-burst "2": requires a rate above 0`},
		{start + "  groups: acme", "line 4: groups: expected a list"},
		{start + "  groups:\n  - limit: 1", "line 5: name is missing"},
		{start + "  groups:\n  - name: g\n    weight: 101", `line 6: invalid weight "101"`},
		{start + "  groups:\n  - name: g\n    lease: 1s", `line 6: unknown key "lease"`},
		{start + "  groups:\n  - name: g\n  - name: g", `line 6: "g" is listed twice, first on line 5`},
	} {
		_, err := Parse(strings.NewReader(test.file))
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s\ngot  %v\nwant %s", test.file, err, test.want)
		}
	}
}

func TestAliasesAddALimitedNumberOfGroups(t *testing.T) {
	t.Run("alias", func(t *testing.T) { testAliasedGroups(t, "groups: *all") })
	t.Run("merge", func(t *testing.T) { testAliasedGroups(t, "<<: *first") })
}

func testAliasedGroups(t *testing.T, use string) {
	const groups = 1000
	var file strings.Builder
	file.WriteString("semaphores:\n- &first {name: first, capacity: 1, groups: &all [")
	for i := range groups {
		fmt.Fprintf(&file, "{name: %d},", i)
	}
	file.WriteString("]}\n")
	for i := range maxAliasedGroups/groups + 1 {
		fmt.Fprintf(&file, "- {name: %d, capacity: 1, %s}\n", i, use)
	}

	_, err := Parse(strings.NewReader(file.String()))

	const want = "line 103: aliases can add at most 100000 groups to one file"
	if err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestParseStopsReadingAtAnError(t *testing.T) {
	binary := strings.NewReader(strings.Repeat("\x00", 1<<20))
	_, err := Parse(binary)
	if err == nil || binary.Len() == 0 {
		t.Errorf("got the error %v with %d unread bytes", err, binary.Len())
	}
}

func parseTemplates(t *testing.T, list string) ([]Entry, error) {
	t.Helper()
	var document yaml.Node
	if err := yaml.Unmarshal([]byte(list), &document); err != nil {
		t.Fatal(err)
	}
	return ParseTemplates(document.Content[0])
}

func TestParseTemplates(t *testing.T) {
	entries, err := parseTemplates(t, "- {match: llm-*, min-token: 7}\n- {match: '*', capacity: 2}")
	want := []Entry{{Name: "llm-*", MinToken: 7}, {Name: "*", Capacity: semaphore.SomeInt(2)}}
	if err != nil || !reflect.DeepEqual(withoutPositions(entries), want) {
		t.Errorf("got %+v, %v", entries, err)
	}

	for list, want := range map[string]string{
		"- name: a":                `line 1: a template has a pattern in "match" instead of a "name"`,
		"- match: a\n  groups: []": "line 2: a template cannot list groups; set defaults for all groups with group-limit",
		"- match: a[b":             `line 1: match: "a[b" has a [ without a ]`,
		"- match: a\n- match: a":   `line 2: "a" is listed twice`,
	} {
		_, err := parseTemplates(t, list)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\ngot  %v\nwant %s", list, err, want)
		}
	}
}

// FuzzParse checks that no file crashes the parser, and that whatever it accepts survives a round trip.
func FuzzParse(f *testing.F) {
	f.Add("semaphores: &a [{name: a, capacity: 1, groups: *a}]")
	f.Add("semaphores: [{name: !!binary /w==, capacity: 1, rate: 5/1s, groups: [{name: '', budget: 0}]}]")
	f.Add("d: &d {capacity: 1, rate: 5/s}\nsemaphores: [{name: a, <<: [*d, {idle: 7d}]}]")
	f.Fuzz(func(t *testing.T, file string) {
		entries, err := Parse(strings.NewReader(file))
		if err == nil {
			checkRoundTrip(t, withoutPositions(entries))
		}
	})
}
