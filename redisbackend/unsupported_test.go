package redisbackend

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func TestGroupsAreRejectedAndChangeNothing(t *testing.T) {
	e := open(t, runNamedRedis(t).URL())
	one(e, semaphore.Create{Key: "k", Capacity: 1})
	groupLimit := semaphore.Settings{GroupLimit: semaphore.SomeInt(1)}
	for _, tt := range []struct {
		feature string
		request semaphore.Request
	}{
		{"GROUP", semaphore.Acquire{Key: "k", Holder: "h", Permits: 1, Group: "g"}},
		{"GROUPLIMIT", semaphore.Acquire{Key: "k", Holder: "h", Permits: 1, Template: &semaphore.Template{Settings: groupLimit}}},
		{"GROUP", semaphore.Pause{Key: "k", Duration: time.Hour, HasGroup: true}},
		{"GROUPLIMIT", semaphore.Create{Key: "other", Settings: groupLimit}},
		{"GROUPLIMIT", semaphore.Resize{Key: "k", Capacity: semaphore.SomeInt(2), Settings: groupLimit}},
		{"GROUPRATE", semaphore.Create{Key: "other", Settings: semaphore.Settings{GroupRate: semaphore.NewRate(1, time.Minute, 0)}}},
		{"GROUPBUDGET", semaphore.Resize{Key: "k", Settings: semaphore.Settings{GroupBudget: semaphore.NewBudget(1, time.Minute, 0)}}},
		{"SEM.GROUP", semaphore.SetGroup{Key: "k", Reset: true}},
		{"SEM.GROUPS", semaphore.Groups{Key: "k", Count: 1}},
	} {
		replies := e.Do([]semaphore.Request{tt.request, semaphore.Inspect{Key: "k"}})
		if got, want := fmt.Sprint(replies[0].Err), "ERR "+tt.feature+" is only available in cluster mode"; !strings.HasPrefix(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
		info := replies[1].Value.(*semaphore.Info)
		if info.Usage != (semaphore.Usage{Capacity: 1, Available: 1}) || info.Paused > 0 {
			t.Errorf("%s changed the semaphore to %+v", tt.feature, info)
		}
	}
}

type future struct{ Key, Color string }

func (f future) Semaphore() string { return f.Key }

func TestUnknownRequestsAndOptionsAreRejected(t *testing.T) {
	for feature, err := range map[string]error{
		"SEM.FUTURE": CheckRequest(future{Key: "k"}),
		"COLOR":      checkFields(future{Key: "k", Color: "red"}, future{Key: "k"}),
	} {
		if got, want := fmt.Sprint(err), "ERR "+feature+" is only available in cluster mode"; !strings.HasPrefix(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestUserOfNamedGroupsCannotRelease(t *testing.T) {
	e := open(t, runNamedRedis(t).URL())
	one(e, semaphore.Acquire{Key: "k", Holder: "h", Permits: 1, Lease: time.Hour, Create: true, Capacity: 1})

	replies := e.Do([]semaphore.Request{
		semaphore.Release{Key: "k", Holder: "h", OnlyGroups: "acme "},
		semaphore.Release{Key: "k", Holder: "h", OnlyGroups: "acme * "},
	})
	if got := fmt.Sprint(replies[0].Err); !strings.HasPrefix(got, "NOPERM") {
		t.Errorf("got %s, want NOPERM", got)
	}
	if replies[1].Value != semaphore.Number(1) {
		t.Errorf("got %+v for a user of all groups, want 1", replies[1])
	}
}
