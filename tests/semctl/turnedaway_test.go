package semctl

import (
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testutil"
)

func TestServersReasonToTakeNobodyIsToldAtOnce(t *testing.T) {
	t.Parallel()
	const words = "DENIED semserver is running in protected mode: set a password with --password-file."
	addr := testutil.RejectingServer(t, words)
	for args, about := range map[string]string{
		"list": "", "info pool": "pool: ", "acquire pool": "pool: ", "run --sem pool -- true": "pool: ",
		"run --sem pool --on-unavailable run -- echo ran": "pool: ", // it is no outage: it would never be guarded
	} {
		o := finish(t, semctlAt(t, addr, append([]string{"--timeout", "1h"}, strings.Fields(args)...)...)) // in time, or the test does not end

		want := "semctl: " + about + "no semaphore server lets us in: " + addr + ": " + words + "\n"
		if o != (outcome{1, "", want}) {
			t.Errorf("%q: got %+v, want status 1 and %q", args, o, want)
		}
	}
}
