package version

import (
	"os"
	"reflect"
	"runtime/debug"
	"strings"
	"testing"
)

func TestDescribeBuild(t *testing.T) {
	const (
		pseudo = "v0.0.0-20261226083940-0123456789ab"
		dev    = upcoming + "-dev+0123456789ab"
	)
	vcs := func(modified string) []debug.BuildSetting {
		return []debug.BuildSetting{
			{Key: "vcs.revision", Value: "0123456789abcdef"},
			{Key: "vcs.time", Value: "2026-12-26T08:39:40Z"},
			{Key: "vcs.modified", Value: modified},
		}
	}
	for _, c := range []struct {
		name     string
		module   string
		settings []debug.BuildSetting
		want     string
	}{
		{"go build at a tag", "v1.2.3", vcs("false"), "v1.2.3 (committed 2026-12-26, go"},
		{"go build at a tag, with changes", "v1.2.3+dirty", vcs("true"), dev + ".dirty (committed"},
		{"go build", pseudo, vcs("false"), dev + " (committed"},
		{"go build with changes", pseudo + "+dirty", vcs("true"), dev + ".dirty (committed"},
		{"go install of a tag", "v1.2.3-rc.1", nil, "v1.2.3-rc.1 (go"},
		{"go install of a later commit", "v1.2.4-0.20261226083940-0123456789ab", nil, dev + " (go"},
		{"source archive or worktree", "(devel)", nil, upcoming + "-dev (commit not recorded, go"},
	} {
		info := &debug.BuildInfo{Main: debug.Module{Version: c.module}, Settings: c.settings}
		if got := fromBuildInfo(info).describe(); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: got %q, want it to start with %q", c.name, got, c.want)
		}
	}
}

func TestUpcomingReleaseIsFirstInTheChangelog(t *testing.T) {
	changelog, err := os.ReadFile("../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	_, sections, _ := strings.Cut(string(changelog), "\n## ")
	if first := "v" + strings.Fields(sections)[0]; first != upcoming {
		t.Errorf("CHANGELOG.md starts with %s, but upcoming is %s", first, upcoming)
	}
}

// The linker silently ignores -X for a variable that does not exist.
func TestBuildFilesSetRelease(t *testing.T) {
	type marker struct{}
	want := "-X " + reflect.TypeFor[marker]().PkgPath() + ".release="
	for _, file := range []string{"../../Makefile", "../../Dockerfile", "../../.goreleaser.yaml"} {
		if text, err := os.ReadFile(file); !strings.Contains(string(text), want) {
			t.Errorf("%s does not contain %q (error: %v)", file, want, err)
		}
	}
	release = "v9.9.9"
	defer func() { release = "" }()
	if got := Name(); got != release {
		t.Errorf("got %q, want %q", got, release)
	}
}
