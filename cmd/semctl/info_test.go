package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/client"
)

func TestInfoSaysWhatEndsARecovery(t *testing.T) {
	for recovery, want := range map[time.Duration]string{
		30 * time.Second: "30s",
		client.Forever:   "until you stop and release all holders",
	} {
		got := formatInfo(client.Info{Recovery: recovery}, false)
		if !strings.Contains(got, want) {
			t.Errorf("recovery of %v: got %q, want it to contain %q", recovery, got, want)
		}
	}
}

func TestLostHoldersAreNotShownAsZero(t *testing.T) {
	for want, info := range map[int]client.Info{
		2: {Recovery: time.Minute, Missing: 3},
		0: {Recovery: time.Minute, Holders: 3, Usage: client.Usage{InUse: 3}},
	} {
		for _, got := range []string{formatInfo(info, false), formatTable(semaphoreRow(info))} {
			if strings.Count(got, "unknown") != want || strings.Contains(got, "missing") {
				t.Errorf("got %q, want %d unknown counts and no missing permits", got, want)
			}
		}
	}
}

func TestUnknownAgesAreNotShownAsZero(t *testing.T) {
	info := client.Info{Waiters: 2000, OldestWait: -time.Millisecond}
	for _, got := range []string{
		formatInfo(info, false),
		fmt.Sprint(semaphoreRow(info)),
		fmt.Sprint(holderRow(client.HolderInfo{Holder: "raw"})),
	} {
		if !strings.Contains(got, "unknown") {
			t.Errorf("got %q, want an unknown age", got)
		}
	}
}
