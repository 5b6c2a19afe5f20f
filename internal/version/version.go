package version

import (
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
)

// upcoming is the release that this source leads to. It is the first version in CHANGELOG.md.
const upcoming = "v0.1.0"

const shortCommit = 12 // characters, as in a pseudo-version

// release is set by the linker.
var release string

// pseudoVersion matches the version that the go command makes up for a commit without a tag.
var pseudoVersion = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})(\+dirty)?$`)

// Name returns the version as one word: v0.1.0 for a release, and v0.1.0-dev+0123456789ab for any other commit.
// Uncommitted changes add ".dirty". If the go command has recorded no commit, the result is v0.1.0-dev.
func Name() string { return current().name() }

// Describe returns Name, followed by what else a bug report needs. It is the output of --version.
func Describe() string { return current().describe() }

// build is what a binary knows about its source. Any field may be empty.
type build struct {
	tag    string // the release, if the source is exactly that
	commit string
	date   string // of the commit
	dirty  bool
}

func current() build {
	var b build
	if info, ok := debug.ReadBuildInfo(); ok {
		b = fromBuildInfo(info)
	}
	if release != "" {
		b.tag = release
	}
	return b
}

func fromBuildInfo(info *debug.BuildInfo) build {
	var b build
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			b.commit = s.Value[:min(shortCommit, len(s.Value))]
		case "vcs.time":
			b.date, _, _ = strings.Cut(s.Value, "T")
		case "vcs.modified":
			b.dirty = s.Value == "true"
		}
	}

	// "go install MODULE@VERSION" records no vcs settings, only the module's version.
	module := info.Main.Version
	if match := pseudoVersion.FindStringSubmatch(module); match != nil {
		b.commit = match[1]
	} else if module != "(devel)" && !b.dirty {
		b.tag = module
	}
	return b
}

func (b build) name() string {
	switch {
	case b.tag != "":
		return b.tag
	case b.commit == "":
		return upcoming + "-dev"
	case b.dirty:
		return upcoming + "-dev+" + b.commit + ".dirty"
	default:
		return upcoming + "-dev+" + b.commit
	}
}

func (b build) describe() string {
	var source string
	switch {
	case b.date != "":
		source = "committed " + b.date + ", "
	case b.tag == "" && b.commit == "":
		source = "commit not recorded, "
	}
	return fmt.Sprintf("%s (%s%s, %s/%s)", b.name(), source, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}
