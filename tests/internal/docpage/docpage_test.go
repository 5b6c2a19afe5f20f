package docpage

import (
	"reflect"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	got, err := parse(strings.Join([]string{
		"<!-- test: await semctl list -->",
		"<!-- test: retry -->",
		"",
		"    $ true",
		"1. An item:",
		"   ```go",
		"   return nil",
		"   ```",
	}, "\n"))
	want := []Block{
		{Line: 1, Kind: Await, Language: "sh", Text: "semctl list\n"},
		{Line: 4, Kind: ShellSession, Language: "sh", Text: "$ true\n", Directives: map[string]string{"retry": ""}},
		{Line: 6, Kind: Program, Language: "go", Text: "return nil\n"},
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v\nwant %+v", got, err, want)
	}
}

func TestParseRejectsMistakes(t *testing.T) {
	for page, want := range map[string]string{
		"<!-- test: prints a -->\n\n    $ true":                        `3: "prints" has no effect`,
		"<!-- test: retry -->\n\n    true":                             `3: "retry" has no effect`,
		"<!-- test: pirnts a -->\n\n    true":                          `3: "pirnts" has no effect`,
		"<!-- test: skip a -->\n<!-- test: exits 1 -->\n\n    true":    `4: "exits" has no effect`,
		"<!-- test: prints a -->\n<!-- test: prints b -->\n\n    true": `2: the next block already has "prints"`,
		"<!-- test: prints -->\n\n    true":                            `1: "prints" needs an argument`,
		"<!-- test: retry 5 -->\n\n    $ true":                         `1: "retry" takes no argument`,
		"<!-- test: varies 2s -->\n\n    $ true":                       `3: "2s" varies`,
		"<!-- test: exits 1 -->\n<!-- test: run false -->":             "2: a block must follow",
		"<!-- test: exits 1 -->\nProse.":                               "2: a block must follow",
		"<!-- test: exits 1 -->":                                       "1: a block must follow",
		"<!-- test: run false && true; true -->":                       "1: give each command its own directive",
		"<!-- test run true -->":                                       "1: a directive has the form",
		"```sh\ntrue":                                                  "1: the block does not end",
	} {
		if _, err := parse(page); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got the error %v, want %s", page, err, want)
		}
	}
}
