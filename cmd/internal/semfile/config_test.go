package semfile

import (
	"strings"
	"testing"
)

func TestTemplatesMergeTopLevelDefaults(t *testing.T) {
	root, err := Decode(strings.NewReader(`
defaults: &defaults {capacity: 4}
<<: {listen: ":1"}
semaphores: [{match: "a*", <<: *defaults}]
`))
	if err != nil {
		t.Fatal(err)
	}

	values, err := ReadConfig(root, []string{Section, "listen"})
	if err != nil || len(values) != 2 {
		t.Fatalf("got %v, %v", values, err)
	}
	entries, err := ParseTemplates(values[Section])
	if err != nil || entries[0].Capacity.Value != 4 {
		t.Errorf("got %+v, %v", entries, err)
	}
}
