package main

import (
	"slices"
	"testing"
	"time"

	"github.com/semserver/semserver/bench/report"
	"github.com/semserver/semserver/internal/testing/resptest"
)

func TestParseRejectsInvalidFlags(t *testing.T) {
	for _, args := range [][]string{{"-rounds", "0"}, {"-requests16", "-1"}, {"-waiters", "0"}, {"-nonsense"}, {"-only", "hand"}, {"-quick", "-publish"}} {
		if s, err := parse(args); err == nil {
			t.Errorf("%v: got %+v, want an error", args, s)
		}
	}
}

func TestLatencyDuring(t *testing.T) {
	start := time.Unix(1000, 0)
	at := func(began, took time.Duration) sample { return sample{start.Add(began), took} }
	samples := []sample{
		at(0, 9*time.Second),                // before the window
		at(0, 11*time.Second),               // overlaps the start
		at(11*time.Second, time.Second),     // inside
		at(19*time.Second, 5*time.Second),   // overlaps the end
		at(20*time.Second, 100*time.Second), // after the window
	}
	from, to := start.Add(10*time.Second), start.Add(20*time.Second)
	got, err := latencyDuring(samples, from, to)
	if want := (latency{p99: 11000, worst: 11000}); got != want || err != nil {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
	if got, err := latencyDuring(samples[:1], from, to); err == nil {
		t.Errorf("empty window: got %v, want an error", got)
	}
}

func TestExpectString(t *testing.T) {
	for _, reply := range []any{resptest.Error("CLUSTERDOWN no leader"), nil, int64(1)} {
		if err := expectString(reply, nil); err == nil {
			t.Errorf("%v: got no error, want one", reply)
		}
	}
	for _, reply := range []any{"/data/snapshots/1/state.bin", resptest.Simple("OK")} {
		if err := expectString(reply, nil); err != nil {
			t.Errorf("%v: got %v, want no error", reply, err)
		}
	}
}

func TestParseSelectsMeasurements(t *testing.T) {
	selected := func(args ...string) []string {
		s, err := parse(args)
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, m := range s.selected {
			names = append(names, m.name)
		}
		return names
	}
	if got, want := selected("-only", "idle,handover"), []string{"idle", "handover"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := selected(); !slices.Contains(got, "libraries") || slices.Contains(got, "against") || slices.Contains(got, "proxy") {
		t.Errorf("by default: got %v, want libraries, and neither against nor proxy", got)
	}
	if got := selected("-against", "other"); !slices.Contains(got, "against") {
		t.Errorf("with -against: got %v, want against among them", got)
	}
	if got := selected("-quick"); len(got) != len(measurements()) {
		t.Errorf("with -quick: got %v, want all", got)
	}
}

func TestFlagsOverrideQuick(t *testing.T) {
	s, err := parse([]string{"-rounds", "3", "-quick"})
	if err != nil || s.rounds != 3 || s.warmup != time.Second {
		t.Errorf("got %d rounds, a warm-up of %v and %v, want 3 rounds and 1s", s.rounds, s.warmup, err)
	}
}

func TestABuildIsWorseOnlyBeyondTheTolerance(t *testing.T) {
	for _, test := range []struct {
		unit string
		ours float64
		want bool
	}{
		{unitGrants, 80, true},
		{unitGrants, 90, false},
		{unitGrants, 120, false},
		{unitMedian, 80, false},
		{unitMedian, 110, false},
		{unitMedian, 120, true},
	} {
		r := row{
			ours:  report.Figure{Unit: test.unit, Rounds: []float64{test.ours}},
			other: report.Figure{Unit: test.unit, Rounds: []float64{100}},
		}
		if got := r.isWorse(); got != test.want {
			t.Errorf("%v %s against 100: got %v, want %v", test.ours, test.unit, got, test.want)
		}
	}
}
