package client

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/semservertest"
)

func wantRejectedChange(t *testing.T, err error, index int, code string) {
	t.Helper()
	rejected, ok := errors.AsType[*ChangeError](err)
	if !ok || rejected.Index != index || !errors.Is(err, &Error{Code: code}) {
		t.Fatalf("got %#v, want %s for change %d", err, code, index)
	}
}

func TestTransaction(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	c := connect(t, semservertest.Start(t))
	create := CreateChange("new", 1, CreateOptions{})
	invalid := ResizeChange("new", 1, Settings{Lease: new(1000 * time.Hour)})

	wantErr(t, c.Validate(ctx, create), nil)
	wantRejectedChange(t, c.Validate(ctx, create, invalid), 1, "ERR")
	wantRejectedChange(t, c.Commit(ctx, create, invalid), 1, "ERR")
	wantErr(t, c.Commit(ctx, create, Change{}), ErrInvalid)
	_, err := c.Info(ctx, "new")
	wantErr(t, err, ErrNoSemaphore)

	err = c.Commit(ctx, create, GroupChange("missing", "g", GroupOverride{Reset: true}), ResizeChange("new", 2, Settings{}))
	wantRejectedChange(t, err, 1, "NOSEM")
	info, err := c.Info(ctx, "new")
	wantErr(t, err, nil)
	wantEqual(t, "capacity", info.Capacity, 2)
}

func TestValidateSendsNoChangeIfMultiIsDenied(t *testing.T) {
	t.Parallel()
	s := scripted(t, "-NOPERM no MULTI\r\n")

	err := connect(t, s.Addr()).Validate(t.Context(), CreateChange("new", 1, CreateOptions{}))

	wantErr(t, err, &Error{Code: "NOPERM"})
	wantEqual(t, "commands", strings.Join(s.Commands(), ", "), "MULTI")
}

func TestOutageDuringCommit(t *testing.T) {
	t.Parallel()
	for firstReply, want := range map[string]error{down: ErrUnavailable, uncertain: ErrUncertain, "+OK\r\n": ErrUncertain} {
		s := testutil.Serve(t, func(args []string) string {
			if args[0] == "EXEC" {
				return "*2\r\n" + firstReply + down
			}
			return "+OK\r\n"
		})
		c := open(t, Config{Addrs: []string{s.Addr()}, RetryTimeout: 50 * time.Millisecond})

		err := c.Commit(t.Context(), CreateChange("a", 1, CreateOptions{}), CreateChange("b", 1, CreateOptions{}))

		wantErr(t, err, want)
	}
}
