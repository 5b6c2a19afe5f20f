package settings

import (
	"slices"
	"testing"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/semservertest"
)

func TestResizeRespectsChangesAfterThePlan(t *testing.T) {
	s := connect(t, semservertest.Start(t))
	ctx := t.Context()
	apply(t, s, entry("deleted", 5), entry("exception", 5), entry("idle", 5))
	p, err := s.PlanResize(ctx, Resize{Pattern: "*", From: new(int64(5)), Capacity: 3})
	check(t, err)

	_, err = s.client.Delete(ctx, "deleted", false)
	check(t, err)
	_, err = s.client.Resize(ctx, "exception", 20, client.Settings{})
	check(t, err)
	_, err = s.client.Resize(ctx, "idle", client.KeepCapacity, client.Settings{Idle: new(time.Hour)})
	check(t, err)

	var changed []string
	_, err = p.Apply(ctx, func(d Diff) error {
		changed = append(changed, d.Name)
		return nil
	})
	check(t, err)

	if want := []string{"idle"}; !slices.Equal(changed, want) {
		t.Errorf("reported %q, want %q", changed, want)
	}
	idle := entry("idle", 3)
	idle.Settings.Idle = semaphore.Some(time.Hour)
	wantStored(t, s, entry("exception", 20), idle)
}

func TestResizePlanKeepsNoReplies(t *testing.T) {
	s := connect(t, semservertest.Start(t))
	apply(t, s, entry("a", 5))

	p, err := s.PlanResize(t.Context(), Resize{Pattern: "*", Capacity: 3})

	check(t, err)
	for name := range p.targets[0].Fields() {
		t.Fatalf("the plan keeps the field %s of the reply", name)
	}
}

func TestResizeDoesNotKeepTheIdleTimeOfACrowdedServer(t *testing.T) {
	info := client.Info{Settings: client.Settings{Idle: new(semaphore.CrowdedIdle)}}
	if idle := (Resize{Capacity: 3}).settingsFor(info).Idle; idle != nil {
		t.Errorf("the resize sets the idle time %v, want none", *idle)
	}
}
