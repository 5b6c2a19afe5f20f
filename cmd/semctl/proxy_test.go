package main

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
)

func TestReachesListener(t *testing.T) {
	for _, test := range []struct {
		upstream string
		listen   string
		want     bool
	}{
		{"localhost:8080", "127.0.0.1:8080", true},
		{"127.0.0.1:8080", ":8080", true},
		{"10.0.0.1:8080", "10.0.0.1:8080", true},
		{"localhost:8000", "127.0.0.1:8080", false},
		{"vllm:8080", ":8080", false},
		{"127.0.0.1:8080", "10.0.0.1:8080", false},
	} {
		if got := reachesListener(&url.URL{Host: test.upstream}, test.listen); got != test.want {
			t.Errorf("%+v: got %t", test, got)
		}
	}
}

func TestHostIsKeptForPlainHTTPByDefault(t *testing.T) {
	for _, test := range []struct {
		flag   string
		scheme string
		want   bool
	}{
		{"auto", "http", true},
		{"auto", "https", false},
		{"caller", "https", true},
		{"upstream", "http", false},
	} {
		opts := proxyOptions{hostHeader: test.flag}
		opts.config.Upstream = &url.URL{Scheme: test.scheme}
		if got := opts.keepsHost(); got != test.want {
			t.Errorf("%+v: got %t", test, got)
		}
	}
}

func TestRequestOutlivesItsCallerByAtLeast15Minutes(t *testing.T) {
	for _, test := range []struct {
		onHangUp      string
		callerTimeout time.Duration
		want          time.Duration
	}{
		{"keep", time.Minute, 15 * time.Minute},
		{"keep", time.Hour, time.Hour},
		{"cancel", time.Hour, 0},
	} {
		opts := proxyOptions{onHangUp: test.onHangUp}
		opts.config.CallerTimeout = test.callerTimeout
		if got := opts.hangUpTimeout(); got != test.want {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}

func TestHeaderThatSuggestsASecretNeedsAChoice(t *testing.T) {
	for args, accepted := range map[string]bool{
		"Apikey":                          false,
		"Ocp-Apim-Subscription-Key":       false,
		"X_Api_Key_V2":                    false,
		"X-Auth-Token":                    false,
		"X-Auth":                          false,
		"X-Client-Secret":                 false,
		"X-Tenant-Key":                    false,
		"X-Tenant-Key --group-hash":       true,
		"X-Tenant-Key --group-hash=false": true,
		"X-Tenant":                        true,
		"X-Auth-Request-User":             true,
		"X-Keycloak-Realm":                true,
	} {
		var opts proxyOptions
		cmd := &cobra.Command{}
		opts.defineFlags(newApp(), cmd)
		if err := cmd.ParseFlags(strings.Fields("--upstream http://app --sem s --group-header " + args)); err != nil {
			t.Fatal(err)
		}
		if err := opts.validate(cmd); (err == nil) != accepted {
			t.Errorf("%s: got the error %v", args, err)
		}
	}
}
