package proxy

import (
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/client/semhttp"
	"github.com/semserver/semserver/semaphore"
)

func Test429FromTheUpstreamPausesBeforeTheNextWaiterStarts(t *testing.T) {
	answer := make(chan struct{})
	f := start(t, func(w http.ResponseWriter, _ *http.Request) {
		<-answer
		w.Header().Set("Retry-After", "3600")
		http.Error(w, "slow down", http.StatusTooManyRequests)
	}, func(c *Config) { c.MaxPause = time.Hour })
	first := f.send("GET /")
	f.await("in_use", 1)
	f.send("GET /")
	f.await("waiters", 1)

	close(answer)

	first.want(http.StatusTooManyRequests, "slow down")
	f.await("releases", 1)
	f.await("waiters", 1)
	f.awaitMetric("pauses_total 1")
}

func tooManyRequests(retryAfter string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", retryAfter)
		w.WriteHeader(http.StatusTooManyRequests)
	}
}

func Test429PausesTheLastLimitUpToTheMaximum(t *testing.T) {
	f := start(t, tooManyRequests("86400"), func(c *Config) {
		c.Limits = append(c.Limits, semhttp.Limit{Name: "last", Options: []client.Option{client.Capacity(1)}})
		c.MaxPause = time.Hour
	})

	f.send("GET /").want(http.StatusTooManyRequests, "")

	f.await("paused_ms", 0)
	if paused := must(f.client.Info(t.Context(), "last")).Paused; paused < 50*time.Minute || paused > time.Hour {
		t.Errorf("the last limit is paused for %v, want about an hour", paused)
	}
}

func Test429PausesOnlyTheGroup(t *testing.T) {
	f := start(t, tooManyRequests("3600"), func(c *Config) {
		c.Limits[0].Options = []client.Option{client.Group("acme")}
		c.MaxPause = time.Hour
		c.PauseGroup = true
	})

	f.send("GET /").want(http.StatusTooManyRequests, "")

	f.await("in_use", 0)
	f.await("paused_ms", 0)
	if _, err := f.client.Acquire(t.Context(), "s", client.Group("acme"), client.Wait(0)); !errors.Is(err, client.ErrNoPermit) {
		t.Errorf("an acquire of the group got %v, want no permit", err)
	}
}

func Test429PausesNothingByDefault(t *testing.T) {
	f := start(t, tooManyRequests("3600"))
	f.send("GET /").want(http.StatusTooManyRequests, "")
	f.await("paused_ms", 0)
}

func TestRequestedPause(t *testing.T) {
	t.Parallel()
	now := time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)
	tests := []struct {
		status      int
		value, date string
		want        time.Duration
	}{
		{status: 429, value: "20", want: 20 * time.Second},
		{status: 429, value: "0.5", want: 500 * time.Millisecond},
		{status: 429, value: "1e300", want: semaphore.MaxDuration},
		{status: 429, value: "Tue, 01 Jan 2030 12:00:30 GMT", want: 30 * time.Second},
		{status: 429, value: "Tue, 01 Jan 2030 15:00:10 GMT", date: "Tue, 01 Jan 2030 15:00:00 GMT", want: 10 * time.Second},
		{status: 429, value: "Tue, 01 Jan 2030 11:00:00 GMT"},
		{status: 429, value: "0"},
		{status: 429, value: "", want: defaultPause},
		{status: 429, value: "-1e300", want: defaultPause},
		{status: 429, value: "NaN", want: defaultPause},
		{status: 429, value: "soon", want: defaultPause},
		{status: 403, value: "20", want: 20 * time.Second},
		{status: 503, value: "20", want: 20 * time.Second},
		{status: 403, value: ""},
		{status: 503, value: ""},
		{status: 202, value: "20"},
	}
	for _, test := range tests {
		resp := &http.Response{StatusCode: test.status, Header: http.Header{"Retry-After": {test.value}, "Date": {test.date}}}
		if got := max(0, requestedPause(resp, now)); got != test.want {
			t.Errorf("got a pause of %v for %+v", got, test)
		}
	}
}
