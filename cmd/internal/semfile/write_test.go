package semfile

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/semserver/semserver/semaphore"
)

func checkRoundTrip(t rapid.TB, entries []Entry) {
	var file strings.Builder
	if err := Write(&file, entries); err != nil {
		t.Fatal(err)
	}
	got, err := Parse(strings.NewReader(file.String()))
	if err != nil {
		t.Fatalf("%v in:\n%s", err, &file)
	}
	if len(got)+len(entries) > 0 && !reflect.DeepEqual(withoutPositions(got), entries) {
		t.Fatalf("wrote %+v\nread  %+v\n%s", entries, got, &file)
	}
}

func TestWrite(t *testing.T) {
	const want = `semaphores:
  - name: llm:eu-1
    capacity: 100
    lease: 1m30s
    max-hold: 2h
    rate: 950/1m
    budget: 2000/1h10m
    budget-burst: 7
    min-token: 1797492548241960
    groups:
      - name: ""
        limit: 0
      - name: "no"
      - name: "1e3"
      - name: !!binary /w==
`
	entries, err := Parse(strings.NewReader(want))
	if err != nil {
		t.Fatal(err)
	}

	var got strings.Builder
	if err := Write(&got, entries); err != nil || got.String() != want {
		t.Errorf("got %v and:\n%s", err, &got)
	}
}

// TestRoundTrip draws every field of Settings by reflection, so it fails for a new setting that has no key.
func TestRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		checkRoundTrip(t, rapid.SliceOfNDistinct(rapid.Custom(drawEntry), 0, 4, Entry.itemName).Draw(t, "entries"))
	})
}

var names = rapid.OneOf(
	rapid.StringN(0, 20, -1),
	rapid.StringMatching(`[a-c:#'"\\ \n@./<-]{0,5}`),
	rapid.Map(rapid.SliceOfN(rapid.Byte(), 0, semaphore.MaxName), func(b []byte) string { return string(b) }),
	rapid.SampledFrom([]string{"null", "Null", "~", "true", "007", "0x1f", ".inf", "2026-01-01", "<<", "*", "\ufeff", "\u0085", "\u2028"}),
)

func drawEntry(t *rapid.T) Entry {
	e := Entry{
		Name:     names.Filter(func(name string) bool { return name != "" }).Draw(t, "name"),
		Capacity: semaphore.SomeInt(rapid.Int64Range(0, semaphore.MaxCapacity).Draw(t, "capacity")),
		Literal:  rapid.Bool().Draw(t, "literal"),
		MinToken: rapid.Int64Range(0, semaphore.MaxMinToken).Draw(t, "min-token"),
	}
	drawOptionalFields(t, &e.Settings)
	if e.Settings.MaxLease.Value > 0 {
		e.Settings.Lease.Value = min(e.Settings.Lease.Value, e.Settings.MaxLease.Value)
	}
	e.Groups = append(e.Groups, rapid.SliceOfNDistinct(rapid.Custom(drawGroup), 0, 3, Group.itemName).Draw(t, "groups")...)
	return e
}

func drawGroup(t *rapid.T) Group {
	g := Group{Name: names.Draw(t, "name"), Literal: rapid.Bool().Draw(t, "literal")}
	drawOptionalFields(t, &g)
	if g.Weight.Set {
		g.Weight.Value = 1 + g.Weight.Value%semaphore.MaxWeight
	}
	return g
}

// drawOptionalFields sets some of the optional fields of the struct that target points to.
func drawOptionalFields(t *rapid.T, target any) {
	duration := func(low, high time.Duration) time.Duration {
		unit := rapid.SampledFrom([]time.Duration{time.Millisecond, time.Second, time.Minute, time.Hour}).Draw(t, "unit")
		return max(low, unit*time.Duration(rapid.Int64Range(0, int64(high/unit)).Draw(t, "units")))
	}

	for description, field := range reflect.ValueOf(target).Elem().Fields() {
		if !rapid.Bool().Draw(t, description.Name) {
			continue
		}
		switch field := field.Addr().Interface().(type) {
		case *semaphore.OptionalInt:
			*field = semaphore.SomeInt(rapid.Int64Range(0, semaphore.MaxCapacity).Draw(t, "number"))
		case *semaphore.OptionalDuration:
			*field = semaphore.Some(duration(0, semaphore.MaxDuration))
		case *semaphore.OptionalRate:
			amounts := rapid.Int64Range(0, semaphore.MaxAmount)
			*field = semaphore.NewRate(amounts.Draw(t, "amount"), duration(time.Millisecond, semaphore.MaxPeriod), amounts.Draw(t, "burst"))
		}
	}
}
