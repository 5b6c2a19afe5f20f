package loglimit

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestEachMessageIsLoggedOncePerInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var output strings.Builder
		log := slog.New(slog.NewTextHandler(&output, nil))
		var limiter Limiter

		for i := range 3 {
			limiter.Warn(log, "frequent", "i", i)
		}
		limiter.Warn(log, "rare")
		time.Sleep(Interval)
		limiter.Warn(log, "frequent", "i", 3)

		want := []string{"msg=frequent i=0 suppressed=0", "msg=rare suppressed=0", "msg=frequent i=3 suppressed=2"}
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
