package version

import (
	"os"
	"reflect"
	"runtime/debug"
	"strings"
	"testing"
)

func TestNameFromBuildInfo(t *testing.T) {
	commit := []debug.BuildSetting{{Key: "vcs.revision", Value: "0123456789abcdef"}}
	dirty := append(commit[:1:1], debug.BuildSetting{Key: "vcs.modified", Value: "true"})
	for _, c := range []struct {
		build debug.BuildInfo
		want  string
	}{
		{debug.BuildInfo{Main: debug.Module{Version: "v1.2.3"}, Settings: commit}, "v1.2.3"},
		{debug.BuildInfo{Main: debug.Module{Version: "(devel)"}, Settings: commit}, "devel-0123456789ab"},
		{debug.BuildInfo{Settings: dirty}, "devel-0123456789ab-dirty"},
		{debug.BuildInfo{}, "devel-unknown"},
	} {
		if got := nameOf(&c.build); got != c.want {
			t.Errorf("%+v: got %q, want %q", c.build, got, c.want)
		}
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
