package semfile

import (
	"testing"
	"time"
)

func TestParseTime(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0":         0,
		"-1s":       -time.Second,
		"1h30m":     90 * time.Minute,
		"7d":        168 * time.Hour,
		"1.5d":      36 * time.Hour,
		"1d2h500ms": 26*time.Hour + 500*time.Millisecond,
		"5min":      5 * time.Minute,
		"2 days":    48 * time.Hour,
		"1h 30m":    90 * time.Minute,
	} {
		if got, err := ParseTime(text); got != want || err != nil {
			t.Errorf("%q: got %v, %v; want %v", text, got, err, want)
		}
	}

	for _, text := range []string{"", "30", "d", "1d2", "-1d", "1..5d", "1M", "1month", "none", "106752d", "106751d24h"} {
		if got, err := ParseTime(text); err == nil {
			t.Errorf("%q: got %v, want an error", text, got)
		}
	}
}

func TestParseRate(t *testing.T) {
	for text, want := range map[string]string{
		"10/s": "10/1s", "100/min": "100/1m", "100/m": "100/1m", "1000/h": "1000/1h", "5/day": "5/24h",
		"5/7d": "5/168h", "5/.5s": "5/500ms", "10 / second": "10/1s", "none": "0",
	} {
		amount, period, err := ParseRate(text)
		if got := FormatRate(amount, period); got != want || err != nil {
			t.Errorf("%q: got %s, %v; want %s", text, got, err, want)
		}
	}

	for _, text := range []string{"10/", "/s", "10/60", "10/month", "10/none", "10/h30m", "10/s/s"} {
		if _, _, err := ParseRate(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
