package main

import (
	"net/url"
	"testing"
	"time"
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
