package client

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestRequestSendsOnlyGivenOptions(t *testing.T) {
	for want, options := range map[string][]Option{
		"":                              {nil},
		" LEASE 1000 WAIT 1 ASYNC tag":  {Lease(time.Second), Wait(time.Microsecond)},
		" OWNER me PERSIST FRESH":       {Lease(Forever), Takeover(), Exclusive()},
		" COST 12":                      {Cost(12)},
		" PERMITS 2 CAPACITY 3 LABEL x": {Permits(2), Capacity(3), Label("x")},
	} {
		r, err := newRequest("s", append([]Option{Holder("h"), Wait(0)}, options...))
		wantErr(t, err, nil)
		if r.owner != "" {
			r.owner = "me"
		}
		wantEqual(t, "command", fmt.Sprint(r.args(r.timeout, "tag")), "[SEM.ACQUIRE s HOLDER h DETAILS"+want+"]")
	}
}

func TestInvalidOptions(t *testing.T) {
	long := strings.Repeat("x", 1<<16)
	for i, option := range []Option{Holder(""), HolderPrefix(long), Label(long), Permits(0), Cost(0), Capacity(-1), Wait(-1), Lease(0), Takeover(), FailOpenLimit(1), FailOpenDelay(1)} {
		if _, err := newRequest("s", []Option{option}); !errors.Is(err, ErrInvalid) {
			t.Errorf("option %d: error = %v, want ErrInvalid", i, err)
		}
	}
}
