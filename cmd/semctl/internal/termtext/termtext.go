package termtext

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/semserver/semserver/cmd/internal/semfile"
)

// Quote returns s unchanged if it is printable, and as a Go string literal otherwise. It also quotes
// strings that are empty or start with a quote, so the result is never ambiguous.
func Quote(s string) string {
	unprintable := func(r rune) bool { return !unicode.IsPrint(r) }
	if s == "" || s[0] == '"' || !utf8.ValidString(s) || strings.ContainsFunc(s, unprintable) {
		return strconv.Quote(s)
	}
	return s
}

// Bytes is a string that survives JSON encoding. Invalid UTF-8 is encoded as {"base64": "..."}.
type Bytes string

// MarshalJSON implements [json.Marshaler].
func (b Bytes) MarshalJSON() ([]byte, error) {
	if utf8.ValidString(string(b)) {
		return json.Marshal(string(b))
	}
	return json.Marshal(map[string][]byte{"base64": []byte(b)})
}

// FormatDuration rounds d to a few characters: 40ms, 1.3s, 12s, 1h4m. More than 50 years are "never". That covers
// a lease that does not expire, and a wait without a timeout, for which clients ask for 100 years.
func FormatDuration(d time.Duration) string {
	unit := time.Minute
	switch {
	case d > 50*365*24*time.Hour:
		return "never"
	case d < time.Second:
		unit = time.Millisecond
	case d < 10*time.Second:
		unit = 100 * time.Millisecond
	case d < time.Hour:
		unit = time.Second
	}
	return semfile.FormatDuration(d.Round(unit))
}
