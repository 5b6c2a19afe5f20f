package bench

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestRecorderSkipsWarmupAndMeasuresGaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder([]string{"a", "b"}, time.Second)
		for _, server := range []int{0, 0, 1} {
			r.flush(server, &sample{acquires: []time.Duration{time.Millisecond}})
			time.Sleep(2 * time.Second)
		}
		got := r.report()
		if s := got.Total; s.PerSecond != 0.4 || s.Gap != 2*time.Second || s.Acquire.Worst != time.Millisecond || got.Addrs[0].Gap != 4*time.Second {
			t.Errorf("report = %+v", got)
		}
	})
}
