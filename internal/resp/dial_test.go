package resp

import (
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/testutil"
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

func TestDialDoesNotRepeatEchoedPassword(t *testing.T) {
	addr := testutil.RejectingServer(t, "ERR unknown command 'AUTH', with args beginning with: 'default' 'secret'")
	if _, err := (Dialer{Password: "secret"}).Dial(t.Context(), addr); err == nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("Dial = %v, want an error without the password", err)
	}
}
