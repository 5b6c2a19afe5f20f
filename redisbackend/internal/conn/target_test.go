package conn

import (
	"reflect"
	"strings"
	"testing"
)

func TestParseURL(t *testing.T) {
	for text, want := range map[string]Target{
		"redis://h":                              {Mode: Standalone, Addrs: []string{"h:6379"}},
		"REDIS://h:1/":                           {Mode: Standalone, Addrs: []string{"h:1"}},
		"redis://u:p%40%2f@h:1/3":                {Mode: Standalone, Addrs: []string{"h:1"}, DB: 3, Username: "u", Password: "p@/"},
		"redis://:p@h?db=2":                      {Mode: Standalone, Addrs: []string{"h:6379"}, DB: 2, Password: "p"},
		"rediss://[::1]:7":                       {Mode: Standalone, Addrs: []string{"[::1]:7"}, TLS: true},
		"rediss://[::1]":                         {Mode: Standalone, Addrs: []string{"[::1]:6379"}, TLS: true},
		"unix:/a/b%20c?db=1":                     {Mode: Standalone, Unix: true, Addrs: []string{"/a/b c"}, DB: 1},
		"unix:///a":                              {Mode: Standalone, Unix: true, Addrs: []string{"/a"}},
		"unix:/redis@1/a":                        {Mode: Standalone, Unix: true, Addrs: []string{"/redis@1/a"}},
		"unix://u:p@/a":                          {Mode: Standalone, Unix: true, Addrs: []string{"/a"}, Username: "u", Password: "p"},
		"redis-sentinel://a,b:2,[::1]/m%2F?db=4": {Mode: Sentinel, Addrs: []string{"a:26379", "b:2", "[::1]:26379"}, Master: "m/", DB: 4},
		"rediss-sentinel://a/m":                  {Mode: Sentinel, Addrs: []string{"a:26379"}, Master: "m", TLS: true},
		"redis-cluster://a:1,b":                  {Mode: Cluster, Addrs: []string{"a:1", "b:6379"}},
		"rediss-cluster://u:p@a/":                {Mode: Cluster, Addrs: []string{"a:6379"}, TLS: true, Username: "u", Password: "p"},
	} {
		got, err := ParseURL(text)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("ParseURL(%q) = %#v, %v, want %#v", text, got, err, want)
		}
		if want.Password != "" {
			want.Password = "***"
		}
		if again, err := ParseURL(got.String()); err != nil || !reflect.DeepEqual(again, want) {
			t.Errorf("ParseURL(%q) = %#v, %v, want %#v", got, again, err, want)
		}
	}
}

func TestParseURLErrors(t *testing.T) {
	for want, urls := range map[string][]string{
		"unknown scheme":           {"", "localhost", "localhost:6379", "http://h"},
		"host or host:port":        {"redis://", "redis://:6379", "redis-sentinel://a,,b/m"},
		"from 1 to 65535":          {"redis://h:0", "redis://h:65536"},
		"one host":                 {"redis://a,b"},
		"database number":          {"redis://h/x", "redis://h/-1", "redis://h?db="},
		"twice":                    {"redis://h/1?db=2"},
		"only supported parameter": {"redis://h?db=1&db=2", "redis://h?password=secret"},
		"hexadecimal":              {"redis://u:secret%zz@h"},
		"%23":                      {"redis://u:secret#x@h"},
		"write / as %2F":           {"redis://:secret/x@h", "redis://u:1/secret@h", "redis-sentinel://u:1/secret@h/m", "unix://u:secret/x@/a"},
		"? as %3F":                 {"redis://u:secret?x@h", "redis-cluster://u:secret?x@a,b"},
		"a path and no host":       {"unix:", "unix://h/a"},
		"master name":              {"redis-sentinel://a,b"},
		"one database":             {"redis-cluster://a/1", "redis-cluster://a?db=1"},
	} {
		for _, url := range urls {
			if _, err := ParseURL(url); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
				t.Errorf("ParseURL(%q): got %v, want %q and no password", url, err, want)
			}
		}
	}
}
