package resp

import (
	"testing"

	"github.com/semserver/semserver/internal/testutil"
)

func TestDialReturnsRejection(t *testing.T) {
	for _, want := range []Error{"DENIED protected mode", "MAXCLIENTS max number of clients reached", "SHUTDOWN stopping"} {
		for _, d := range []Dialer{{}, {Password: "secret"}} {
			if _, err := d.Dial(t.Context(), testutil.RejectingServer(t, string(want))); err != want {
				t.Errorf("Dial = %v, want %v", err, want)
			}
		}
	}
}
