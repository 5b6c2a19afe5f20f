package loglimit

import (
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestEachMessageIsLoggedOncePerInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var output strings.Builder
		log := slog.New(slog.NewTextHandler(&output, nil))
		limiter := New(log, Interval)

		for i := range 3 {
			limiter.Warn("frequent", "i", i)
		}
		limiter.Warn("rare")
		limiter.Log(slog.LevelWarn, "frequent", "another key")
		time.Sleep(Interval)
		limiter.Warn("frequent", "i", 3)

		want := []string{"msg=frequent i=0", "msg=rare", "msg=frequent", "msg=frequent i=3 suppressed=2"}
		lines := strings.Split(strings.TrimSpace(output.String()), "\n")
		if len(lines) != len(want) {
			t.Fatalf("got %d lines, want %d:\n%s", len(lines), len(want), &output)
		}
		for i, line := range lines {
			if !strings.HasSuffix(line, want[i]) {
				t.Errorf("line %d is %q, want the suffix %q", i, line, want[i])
			}
		}
	})
}

func TestManyKeysFloodNeitherLogNorMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var output strings.Builder
		limiter := New(slog.New(slog.NewTextHandler(&output, nil)), Interval)

		for round := range 3 {
			output.Reset()
			for i := range 2 * maxTopics {
				limiter.Log(slog.LevelWarn, "rejected", strconv.Itoa(round*maxTopics+i))
			}

			lines := strings.Count(output.String(), "\n")
			if lines != maxTopics || len(limiter.topics) != maxTopics {
				t.Errorf("got %d lines and %d topics, want %d", lines, len(limiter.topics), maxTopics)
			}
			time.Sleep(Interval)
		}
	})
}
