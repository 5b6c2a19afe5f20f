package admin

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/semservertest"
)

func wantRejectedChange(t *testing.T, err error, index int, code string) {
	t.Helper()
	rejected, ok := errors.AsType[*ChangeError](err)
	if !ok || rejected.Index != index || !errors.Is(err, &client.Error{Code: code}) {
		t.Fatalf("got %#v, want %s for change %d", err, code, index)
	}
}

func TestValidate(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	c := connect(t, semservertest.Start(t))
	create := CreateChange("new", 1, client.CreateOptions{})
	invalid := ResizeChange("new", 1, client.Settings{Lease: new(1000 * time.Hour)})
	many := slices.Repeat([]Change{create}, semaphore.MaxBatch+1)

	wantErr(t, Validate(ctx, c, many...), nil)
	wantRejectedChange(t, Validate(ctx, c, create, invalid), 1, "ERR")
	wantRejectedChange(t, Validate(ctx, c, append(many, invalid)...), len(many), "ERR")

	_, err := c.Info(ctx, "new")
	wantErr(t, err, client.ErrNoSemaphore)
}

func TestValidateSendsNoChangeIfMultiIsDenied(t *testing.T) {
	t.Parallel()
	s := scripted(t, "-NOPERM no MULTI\r\n")

	err := Validate(t.Context(), connect(t, s.Addr()), CreateChange("new", 1, client.CreateOptions{}))

	wantErr(t, err, &client.Error{Code: "NOPERM"})
	wantEqual(t, "commands", strings.Join(s.Commands(), ", "), "MULTI")
}

func TestValidateRetriesAfterATemporaryError(t *testing.T) {
	t.Parallel()
	s := scripted(t, "+OK\r\n", down, "+OK\r\n", "+QUEUED\r\n")

	err := Validate(t.Context(), connect(t, s.Addr()), CreateChange("new", 1, client.CreateOptions{}))

	wantErr(t, err, nil)
	wantCommands(t, s, "MULTI", "SEM.CREATE new 1", "MULTI", "SEM.CREATE new 1")
}
