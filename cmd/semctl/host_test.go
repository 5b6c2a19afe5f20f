package main

import (
	"os"
	"testing"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/semservertest"
)

func TestOnlyGeneratedIDsHaveAHost(t *testing.T) {
	for holder, want := range map[string]string{
		"batch-1-4711-ABCDEFGHIJKLMNOPQRSTUV2345":           "batch-1",
		"batch-1.example.com-7-0123456789abcdef":            "batch-1.example.com",
		"ip-10-0-0-7-1-0123456789abcdef01234567":            "ip-10-0-0-7",
		"batch-1-3f2a9c0d5e7b41c68a1d2e3f4a5b6c7d":          "", // examples/cron/crontab
		"batch-1-1798189852548785":                          "",
		"batch-1-4711-0b5c2a9e-1d47-4c38-9f2c-5f0c21d9a7e3": "",
		"4711-0123456789abcdef":                             "",
		"ABCDEFGHIJKLMNOPQRSTUV2345":                        "",
	} {
		if got := hostOf(holder); got != want {
			t.Errorf("%s: got %q, want %q", holder, got, want)
		}
	}
}

func TestGoClientNamesItsHost(t *testing.T) {
	c, err := client.New(client.Config{Addrs: []string{semservertest.Start(t)}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	permit, err := c.Acquire(t.Context(), "jobs", client.Capacity(1))
	if err != nil {
		t.Fatal(err)
	}

	if want, _ := os.Hostname(); hostOf(permit.Holder()) != want {
		t.Errorf("got the holder %q, want one of the host %q", permit.Holder(), want)
	}
}
