package startup

import (
	"cmp"
	"testing"
)

func TestHidePasswords(t *testing.T) {
	const key = "-----BEGIN PRIVATE KEY-----\nMIGH\n-----END PRIVATE KEY-----"
	for message, want := range map[string]string{
		`"redis://u:a@b/c@h" is invalid`:        `"redis://xxxxx@h" is invalid`,
		`"redis://h?db=1&password=a@b&c" fails`: `"redis://xxxxx" fails`,
		"redis://:secret&key=x@h":               "redis://xxxxx",
		"redis://h?db=1&password=a&b":           "redis://h?db=1&password=xxxxx",
		"https://u:p@h/?X-Api-Key=a":            "https://xxxxx@h/?X-Api-Key=xxxxx",
		"h:6379,password=a":                     "h:6379,password=xxxxx",
		"open " + key + ": no such file":        "open xxxxx: no such file",
		"open -----BEGIN PRIVATE KEY----- MIGH": "open xxxxx",
		"open LS0tLS1CRUdJTiBQ+/= failed":       "open xxxxx failed",

		// Names of semaphores stay as they are.
		"user:alice@example.com": "",
		"https://h/search?q=1":   "",
		"key=1":                  "",
	} {
		if got := HidePasswords(message); got != cmp.Or(want, message) {
			t.Errorf("%q: got %q", message, got)
		}
	}
}
