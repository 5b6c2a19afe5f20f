package termtext

import (
	"encoding/json"
	"testing"
	"time"
)

func TestQuote(t *testing.T) {
	for in, want := range map[string]string{
		"café 17": "café 17", "": `""`, `"a"`: `"\"a\""`, "a\x1b[2J": `"a\x1b[2J"`, "a\tb\n": `"a\tb\n"`,
		"\xff": `"\xff"`, "\u202e": `"\u202e"`,
	} {
		if got := Quote(in); got != want {
			t.Errorf("Quote(%q) = %s, want %s", in, got, want)
		}
	}
}

func TestBytesKeepsInvalidUTF8(t *testing.T) {
	got, err := json.Marshal([]Bytes{"é\n", "\xff"})
	if want := `["é\n",{"base64":"/w=="}]`; string(got) != want || err != nil {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}

func TestFormatDuration(t *testing.T) {
	for in, want := range map[string]string{
		time.Duration(1<<63 - 1).String(): "never", "0s": "0s", "40.4ms": "40ms", "1.26s": "1.3s", "12.4s": "12s", "10m": "10m",
		"59m59.9s": "1h", "1h4m10s": "1h4m", "1h10m": "1h10m", "8760h": "8760h", "875999h59m": "never",
	} {
		d, _ := time.ParseDuration(in)
		if got := FormatDuration(d); got != want {
			t.Errorf("FormatDuration(%s) = %s, want %s", in, got, want)
		}
	}
}
