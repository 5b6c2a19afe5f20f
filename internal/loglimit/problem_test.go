package loglimit

import (
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyALastingProblemIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var output strings.Builder
		log := slog.New(slog.NewTextHandler(&output, nil))
		var p Problem
		for _, seconds := range []int{59, 59, 200, 59, 61} {
			for range seconds {
				p.Persists(log, time.Minute, "down", "seconds", seconds)
				time.Sleep(time.Second)
			}
			p.End(log)
			p.End(log)
		}

		const want = `level=ERROR msg=down seconds=200 duration=1m0s
level=INFO msg=resolved problem=down duration=3m20s
level=ERROR msg=down seconds=61 duration=1m0s
level=INFO msg=resolved problem=down duration=1m1s
`
		if got := regexp.MustCompile(`time=\S+ `).ReplaceAllString(output.String(), ""); got != want {
			t.Errorf("got:\n%swant:\n%s", got, want)
		}
	})
}
