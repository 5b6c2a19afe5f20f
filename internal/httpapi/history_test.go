package httpapi

import (
	"testing"
	"time"

	"github.com/semserver/semserver/internal/history"
	"github.com/semserver/semserver/semaphore"
)

func TestHistoryShowsOnlyWhatTheUserMayRead(t *testing.T) {
	const summary = "Authorization: Bearer summary:s"
	f := newFixture(t, users+"user summary on >s ~* +sem.info\n", func(cfg *Config) {
		cfg.History = history.New(history.Config{Interval: time.Hour}, cfg.Exporter)
	})
	f.api.cfg.History.Applied(time.Now(),
		[]semaphore.Expiry{{Key: "s", Holder: "job-1", Label: "nightly", Group: "acme"}},
		[]semaphore.Change{{Kind: semaphore.ChangePaused, Key: "s", Group: "other", HasGroup: true}})

	f.send("GET /v1/semaphores/s/history", view).want(200, "job-1", "nightly", "acme", `"paused"`)
	f.send("GET /v1/semaphores/s/history", summary).want(200, `"expired"`, "!job-1", "!nightly", "!acme", `!"paused"`)
	f.send("GET /v1/semaphores/s/history", view).want(200, "job-1")
	f.send("GET /v1/semaphores/t/history", view).want(403, "NOPERM")
	f.send("GET /v1/semaphores/s/history", work).want(403, "NOPERM")
	f.send("GET /v1/semaphores/s/history").want(401)
}

func TestHistoryNamesTheHeaviestGroupsOnlyWithSemGroups(t *testing.T) {
	f := newFixture(t, users+"user summary on >s ~* +sem.info\n")
	f.api.cfg.Exporter.Groups.Add([]semaphore.GroupTally{
		{Key: "s", Group: "acme", Tally: semaphore.Tally{Grants: 2, Held: 1.5, Cost: 7}},
		{Key: "t", Group: "globex", Tally: semaphore.Tally{Grants: 1}},
	})

	f.send("GET /v1/semaphores/s/history", view).want(200, `"group":"acme","grants":2,`, `"held_ms":1500,"cost":7`, "!globex")
	f.send("GET /v1/semaphores/s/history", "Authorization: Bearer summary:s").want(200, "!acme")
}

func TestClientsCapacityNamesOnlyWhomTheUserMayList(t *testing.T) {
	f := newFixture(t, users+"user holders on >s ~* +sem.info +sem.holders\n", func(cfg *Config) {
		cfg.History = history.New(history.Config{Interval: time.Hour}, cfg.Exporter)
	})
	after := semaphore.Setup{Capacity: semaphore.SomeInt(77)}
	f.api.cfg.History.Applied(time.Now(), nil, []semaphore.Change{
		{Kind: semaphore.ChangeCapacity, Key: "s", Grant: semaphore.Expiry{Holder: "job-1"}},
		{Kind: semaphore.ChangeCapacityAwaited, Key: "s", After: after, Grant: semaphore.Expiry{Holder: "job-2"}},
	})

	f.send("GET /v1/semaphores/s/history", view).want(200, "job-1", "job-2")
	f.send("GET /v1/semaphores/s/history", "Authorization: Bearer holders:s").want(200, "job-1", "!job-2", `"to":77`)
}

func TestHealthNeedsALoginButNoPermission(t *testing.T) {
	f := newFixture(t, users)
	f.send("GET /v1/health", work).want(200, `"ready":`)
	f.send("GET /v1/health").want(401)
}
