package resp

import (
	"strings"
	"testing"
)

func TestParseAddresses(t *testing.T) {
	for text, want := range map[string]Address{
		"sem1":                      {Addr: "sem1:7360"},
		" sem1:1 ":                  {Addr: "sem1:1"},
		"::1":                       {Addr: "[::1]:7360"},
		"[::1]":                     {Addr: "[::1]:7360"},
		"[::1]:1":                   {Addr: "[::1]:1"},
		"/s":                        {Addr: "/s"},
		"unix:/s":                   {Addr: "/s"},
		"redis://h/0":               {Addr: "h:7360"},
		"redis://:pw@[::1]":         {Addr: "[::1]:7360", Password: "pw"},
		"rediss://a%20b:p%2Cw@h:1/": {Addr: "h:1", TLS: true, Username: "a b", Password: "p,w"},
	} {
		got, err := ParseAddresses([]string{"first", "second," + text})
		if err != nil || len(got) != 3 || got[2] != want {
			t.Errorf("%q: got %+v, %v; want %+v", text, got, err, want)
		}
	}
}

func TestInvalidAddressIsNotQuoted(t *testing.T) {
	for _, text := range []string{
		"", "a,", "7360", ":1", "h:0", "h:99999", "h:secret", "a b", "[::1", "[h]:1", "unix:s", "a@h", "u:secret@h",
		"http://u:secret@h", "redis://", "redis://h/1", "redis://h?secret", "redis://secret@h", "redis://u:secret%@h",
		"redis://u:secret,secret@h", "redis://u:1,secret@h", "redis://u:1/secret@h", "redis://u:1#secret@h",
		"redis://u:1,/secret@h", "a..b", ".a", "unix:///s?password=secret",
	} {
		if _, err := ParseAddresses([]string{text}); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got %v, want an error without the password", text, err)
		}
	}
}
