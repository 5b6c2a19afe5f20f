package cluster

import (
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
	"testing/synctest"
)

// inBubble is synctest.Test, but uses only one processor under the race detector. The test must not be parallel.
//
// In Go 1.26, all timers of a bubble share one context of the race detector, which can crash if two processors run
// expired timers at once. The detector finds races on one processor too.
func inBubble(t *testing.T, test func(*testing.T)) {
	info, ok := debug.ReadBuildInfo()
	if ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		previous := runtime.GOMAXPROCS(1)
		defer runtime.GOMAXPROCS(previous)
	}
	synctest.Test(t, test)
}
