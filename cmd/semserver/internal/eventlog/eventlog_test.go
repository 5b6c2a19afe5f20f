package eventlog

import (
	"io"
	"log/slog"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	dto "github.com/prometheus/client_model/go"

	"github.com/semserver/semserver/cmd/internal/logqueue"
	"github.com/semserver/semserver/internal/testing/semtest"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/internal/wire"
	"github.com/semserver/semserver/semaphore"
)

func newLog(output io.Writer) *Log { return New(slog.New(slog.NewTextHandler(output, nil)), nil) }

func droppedBy(log *Log) int {
	var metric dto.Metric
	log.dropped.Write(&metric)
	return int(metric.Counter.GetValue())
}

func TestOnlyAForcedReleaseIsLoggedAtInfo(t *testing.T) {
	released := semaphore.Reply{Value: semaphore.Number(1), Released: &semaphore.Released{Token: 7, Label: "nightly"}}
	for name, c := range map[string]struct {
		request semaphore.Release
		reply   semaphore.Reply
		want    int
	}{
		"forced":                {semaphore.Release{Force: true}, released, 1},
		"forced with the token": {semaphore.Release{Force: true, Token: 7}, released, 1},
		"own with a label":      {semaphore.Release{}, released, 0},
		"own with the token":    {semaphore.Release{Token: 7}, semaphore.Reply{Value: semaphore.Number(1)}, 0},
		"nothing released":      {semaphore.Release{Force: true}, semaphore.Reply{Value: semaphore.Number(0)}, 0},
	} {
		var output testutil.LogBuffer
		newLog(&output).Replied(semaphore.Client{}, c.request, c.reply, 0)

		if got := output.Count(`semaphore="" holder="" token=7 label=nightly`); got != c.want {
			t.Errorf("%s: got %d lines, want %d", name, got, c.want)
		}
	}
}

func TestEventsHaveTheRealCostAndThePausedGroup(t *testing.T) {
	var output testutil.LogBuffer
	log := newLog(&output)

	reply := semaphore.Reply{Value: semaphore.Number(1), Released: &semaphore.Released{}}
	log.Replied(semaphore.Client{}, semaphore.Release{Force: true, Cost: semaphore.SomeInt(0)}, reply, 0)
	log.Replied(semaphore.Client{}, semaphore.Pause{Group: "acme", HasGroup: true}, reply, 0)
	log.Replied(semaphore.Client{}, semaphore.Pause{}, reply, 0)

	for _, want := range []string{`label="" cost=0 user`, "paused_ms=1 group=acme user", "paused_ms=1 user"} {
		if got := output.Count(want); got != 1 {
			t.Errorf("got %d lines with %q, want 1", got, want)
		}
	}
}

func TestResizeLogsEverySettingUnderItsUsualName(t *testing.T) {
	var request semaphore.Resize
	for _, setting := range reflect.ValueOf(&request.Settings).Elem().Fields() {
		setting.FieldByName("Set").SetBool(true)
		if burst := setting.FieldByName("Burst"); burst.IsValid() {
			burst.SetInt(1)
		}
	}

	var output testutil.LogBuffer
	newLog(&output).Replied(semaphore.Client{}, request, semaphore.Reply{Value: semaphore.Usage{}}, 0)

	for _, field := range wire.Fields(wire.Settings{}) {
		if output.Count(" "+field.Name+"=") != 1 {
			t.Errorf("got %q, want the field %s", &output, field.Name)
		}
	}
}

func TestBlockedLogDropsAndCountsEventsAndShutdownWritesTheRest(t *testing.T) {
	// docs/operation/monitoring.md states this limit.
	const queued = 65_536

	synctest.Test(t, func(t *testing.T) {
		reader, stderr := io.Pipe()
		queue := logqueue.NewWriter(stderr)
		log := newLog(queue)

		// The first line leaves the queue, and its write blocks.
		log.Expired(semaphore.Expiry{})
		synctest.Wait()

		for range queued + 7 {
			log.Expired(semaphore.Expiry{})
		}
		if got := droppedBy(log); got != 7 {
			t.Errorf("%d events were dropped, want 7", got)
		}

		go func() {
			queue.Close()
			stderr.Close()
		}()
		written, _ := io.ReadAll(reader)
		if got := strings.Count(string(written), "lease expired"); got != 1+queued {
			t.Errorf("got %d lines, want %d", got, 1+queued)
		}
	})
}

func TestFloodOfOneKindOfEventIsLimitedAndHidesNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newLog(io.Discard)
		wantDropped := func(when string, want int) {
			t.Helper()
			if got := droppedBy(log); got != want {
				t.Errorf("%s: %d events were dropped, want %d", when, got, want)
			}
		}

		// The quota has room for 15 of these.
		long := strings.Repeat("x", quotaBytes/16)
		for range 20 {
			log.Expired(semaphore.Expiry{Label: long})
		}
		wantDropped("after the flood", 5)

		log.Expired(semaphore.Expiry{Deleted: true, Label: long})
		wantDropped("after an event of another kind", 5)

		time.Sleep(quotaPeriod)
		log.Expired(semaphore.Expiry{Label: long})
		wantDropped("in the next period", 5)
	})
}

func TestQuotaHoldsForNamesThatNeedEscaping(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var output strings.Builder
		log := New(slog.New(slog.NewJSONHandler(&output, nil)), nil)

		label := strings.Repeat("\x01", quotaBytes/64)
		for range 20 {
			log.Expired(semaphore.Expiry{Label: label})
		}

		if got := output.Len(); got < quotaBytes/2 || got > quotaBytes {
			t.Errorf("the log has %d bytes, want nearly %d", got, quotaBytes)
		}
	})
}

func TestEveryLoggedRequestHasAnEvent(t *testing.T) {
	for _, request := range semtest.Requests() {
		var output strings.Builder
		log := New(slog.New(slog.NewTextHandler(&output, &slog.HandlerOptions{Level: LevelGrant})), nil)
		for _, success := range []semaphore.Reply{{Value: &semaphore.Grant{}}, {Value: semaphore.Number(1)}, {Value: semaphore.Usage{}}} {
			log.Replied(semaphore.Client{}, request, success, 0)
		}

		if semaphore.TraitsOf(request).Logged && output.Len() == 0 {
			t.Errorf("%T is missing in Replied", request)
		}
	}
}
