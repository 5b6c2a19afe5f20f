//go:build unix

package run

import (
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/client"
)

func TestProgressGivesNoAgeForARawHolder(t *testing.T) {
	queue := queueState{holders: []client.HolderInfo{
		{Holder: "a", Token: 7, Label: "nightly", Held: time.Minute},
		{Holder: "raw"},
	}}

	const want = "; held by a (nightly) for 1m, raw"
	if got := queue.text(time.Second, time.Hour); !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want it to end with %q", got, want)
	}
}
