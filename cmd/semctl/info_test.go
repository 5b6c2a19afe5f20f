package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/client"
)

func TestUnknownAgesAreNotShownAsZero(t *testing.T) {
	info := client.Info{Waiters: 2000, OldestWait: -time.Millisecond}
	for _, got := range []string{
		formatInfo(info, false),
		fmt.Sprint(semaphoreRow(info)),
		fmt.Sprint(grantRow(grant{HolderInfo: client.HolderInfo{Holder: "raw"}})),
	} {
		if !strings.Contains(got, "unknown") {
			t.Errorf("got %q, want an unknown age", got)
		}
	}
}
