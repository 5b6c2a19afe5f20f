package settings

import (
	"fmt"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestHoldLimitEndsNoRawHolder(t *testing.T) {
	t.Parallel()
	const row = "*9\r\n+%s\r\n:%d\r\n:0\r\n:1\r\n:60000\r\n:0\r\n+\r\n+\r\n:0\r\n" // a minute remains
	page := "*2\r\n+0\r\n*2\r\n" + fmt.Sprintf(row, "raw", 0) + fmt.Sprintf(row, "ours", 7)
	fake := testutil.Serve(t, testutil.Replies(page))
	limit := HoldLimit{Name: "a", MaxHold: time.Second, client: connect(t, fake.Addr()).client}

	holders, err := limit.Holders(t.Context())

	check(t, err)
	if len(holders) != 1 || holders[0].Holder != "ours" {
		t.Errorf("got %+v, want only the holder with a token", holders)
	}
}
