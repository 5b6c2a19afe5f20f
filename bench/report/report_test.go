package report

import (
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

func figure(load, system string, rounds ...float64) Figure {
	return Figure{Load: load, System: system, Unit: "grants/s", Rounds: rounds}
}

func TestRatioComparesRoundByRound(t *testing.T) {
	// The ratio of the medians would be 2.
	if got := Ratio(figure("", "", 30, 3, 6), figure("", "", 10, 1, 3)); got != 3 {
		t.Errorf("got %v, want 3", got)
	}
}

func TestNumbersKeepTheirSignificantDigits(t *testing.T) {
	for value, want := range map[float64]string{12345: "12,000", 0.012345: "0.012", 999.9: "1,000", 0: "0"} {
		if got := Number(value); got != want {
			t.Errorf("number %v: got %s, want %s", value, got, want)
		}
	}
	for value, want := range map[float64]string{0.999: "1.0", 0.2: "0.20", 0.0291: "0.029", 1.26: "1.3", 26.4: "26"} {
		if got := formatRatio(value); got != want {
			t.Errorf("ratio %v: got %s, want %s", value, got, want)
		}
	}
}

func TestAmbiguousFiguresAreErrors(t *testing.T) {
	figures := Figures{figure("light", "a", 1), figure("heavy", "a", 2)}
	if got, err := figures.One("a"); err == nil {
		t.Errorf("two matches: got %v, want an error", got)
	}
	if got, err := figures.One("a", "typo"); err == nil {
		t.Errorf("no match: got %v, want an error", got)
	}
	if got, err := figures.Table("system", "unit"); err == nil {
		t.Errorf("two figures in a cell: got %q, want an error", got)
	}
}

func TestAMeasurementReplacesOnlyItsOwnEntry(t *testing.T) {
	path := filepath.Join(t.TempDir(), "results.json")
	kept := &Measurement{Name: "kept", Commit: "1", Figures: Figures{figure("a load", "a, b", 1.5, 2)}}
	replaced := &Measurement{Name: "repeated", Commit: "1", Figures: Figures{figure("old", "a", 3)}}
	repeated := &Measurement{Name: "repeated", Commit: "2", Figures: Figures{figure("new", "a", 4)}}
	for _, m := range []*Measurement{replaced, kept, repeated} {
		f, err := Load(path)
		if err != nil {
			t.Fatal(err)
		}
		f.Put(m)
		if err := f.Save(path); err != nil {
			t.Fatal(err)
		}
	}

	got, err := Load(path)
	if want := (&File{[]*Measurement{repeated, kept}}); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
}

func published(t *testing.T) *File {
	t.Helper()
	f, err := Load("../results.json")
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestEveryMeasurementYieldsAPageByItself(t *testing.T) {
	for _, m := range published(t).Measurements {
		if _, _, err := (&File{[]*Measurement{m}}).Page(); err != nil {
			t.Errorf("%s: %v", m.Name, err)
		}
	}
}

func TestThePageListsALossOnlyIfThereIsOne(t *testing.T) {
	const row = "| 16 threads | grants/s | etcd lock, three nodes |"
	for rate, want := range map[float64]bool{1: false, 1e9: true} {
		f := published(t)
		for i, old := range f.Get("libraries").Figures {
			if old.System == "etcd lock, three nodes" {
				f.Get("libraries").Figures[i].Rounds = []float64{rate}
			}
		}
		page, _, err := f.Page()
		if got := strings.Contains(page, row); got != want || err != nil {
			t.Errorf("etcd at %v grants a second: listed is %v with error %v, want %v", rate, got, err, want)
		}
	}
}

func TestATableShowsTheSpread(t *testing.T) {
	const want = "| a | 7,100 (4,400–9,800) | 5 |"
	got, err := Figures{figure("repeated", "a", 9788, 4351, 7112), figure("once", "a", 5)}.Table("system", "load")
	if !strings.HasSuffix(got, want) || err != nil {
		t.Errorf("got %q, %v, want the row %q", got, err, want)
	}
}

func TestLossesKnowTheSpreadAndWhichWayIsBetter(t *testing.T) {
	for _, test := range []struct {
		unit  string
		rival []float64
		want  string
	}{
		{"grants/s", []float64{20, 24}, "| load | grants/s | rival |  | 0.50 |\n"},
		{"grants/s", []float64{11, 15}, "| load | grants/s | rival |  | 0.91? |\n"},
		{"grants/s", []float64{5, 6}, ""},
		{"median ms", []float64{5, 6}, "| load | median ms | rival |  | 0.50 |\n"},
		{"median ms", []float64{20, 24}, ""},
	} {
		figures := Figures{
			{Load: "load", System: "semserver", Unit: test.unit, Rounds: []float64{10, 12}},
			{Load: "load", System: "rival", Unit: test.unit, Rounds: test.rival},
		}
		if got := figures.Losses("semserver, not measured", "semserver"); got != test.want {
			t.Errorf("a rival with %v %s: got %q, want %q", test.rival, test.unit, got, test.want)
		}
	}
}

func TestBestRivalsKeepsOneRivalForEachLoadAndUnit(t *testing.T) {
	figures := Figures{
		{Load: "light", System: "semserver", Unit: "grants/s", Rounds: []float64{9}},
		{Load: "light", System: "slow", Unit: "grants/s", Rounds: []float64{1}},
		{Load: "light", System: "fast", Unit: "grants/s", Rounds: []float64{2}},
		{Load: "light", System: "as fast", Unit: "grants/s", Rounds: []float64{2}},
		{Load: "light", System: "slow", Unit: "median ms", Rounds: []float64{4}},
		{Load: "light", System: "fast", Unit: "median ms", Rounds: []float64{3}},
		{Load: "heavy", System: "slow", Unit: "grants/s", Rounds: []float64{1}},
	}
	want := Figures{figures[0], figures[2], figures[5], figures[6]}
	if got := figures.BestRivals(); !reflect.DeepEqual(got, want) {
		t.Errorf("got %#v, want %#v", got, want)
	}
}
