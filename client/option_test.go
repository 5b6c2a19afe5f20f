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
		"":                                    {nil},
		" LEASE 1000 WAIT 1":                  {Lease(time.Second), Wait(time.Microsecond)},
		" PERSIST FRESH":                      {Persist(), Takeover(), Exclusive()},
		" PERMITS 2 SLOTS CAPACITY 0 LABEL x": {Permits(2), Capacity(0), Label("x")},
	} {
		r, err := newRequest("s", append(options, Holder("h")))
		wantErr(t, err, nil)
		wantEqual(t, "command", fmt.Sprint(r.args(r.wait)), "[SEM.ACQUIRE s HOLDER h"+want+"]")
	}
}

func TestInvalidOptions(t *testing.T) {
	long := strings.Repeat("x", 1<<16)
	for i, option := range []Option{Holder(""), HolderPrefix(long), Label(long), Permits(0), Capacity(-1), Wait(-1), Lease(0), Takeover()} {
		if _, err := newRequest("s", []Option{option}); !errors.Is(err, ErrInvalid) {
			t.Errorf("option %d: error = %v, want ErrInvalid", i, err)
		}
	}
}
