package main

import (
	"testing"
	"time"

	"github.com/semserver/semserver/client"
)

func TestListShowsWhatStopsAllGrants(t *testing.T) {
	const none = client.WaitNone
	free := client.Usage{Capacity: 2, Available: 2}
	withheld := client.Usage{Capacity: 2, InUse: 1}
	full := client.Usage{Capacity: 2, InUse: 2}
	limit := &client.Rate{Amount: 1, Period: time.Hour}
	both := client.Settings{Rate: limit, Budget: limit}

	for _, tt := range []struct {
		want, reported client.WaitReason
		info           client.Info
	}{
		{none, none, client.Info{Usage: free, Settings: both}},
		{"capacity", none, client.Info{Usage: full}},
		{"capacity", none, client.Info{}},
		{none, none, client.Info{Usage: client.Usage{Capacity: 2, Available: 1}, Quarantined: 1}},
		{"pause", none, client.Info{Usage: free, Paused: time.Hour, NextStart: time.Hour}},
		{"pause", none, client.Info{Usage: full, Paused: time.Hour, NextStart: time.Hour}},
		{"rate", none, client.Info{Usage: free, NextStart: time.Hour, Settings: client.Settings{Rate: limit}}},
		{"rate", none, client.Info{Usage: free, NextStart: time.Hour, Settings: both, BudgetAvailable: 1}},
		{"budget", none, client.Info{Usage: free, NextStart: time.Hour, Settings: both, BudgetAvailable: -1}},
		{"budget", none, client.Info{Usage: free, NextStart: time.Hour, Settings: client.Settings{Budget: limit}}},
		{"quarantine", none, client.Info{Usage: withheld, Quarantined: 1}},
		{"quarantine", "capacity", client.Info{Usage: withheld, Quarantined: 1}},
		{"missing", none, client.Info{Usage: withheld, Missing: 1}},
		{"capacity", "capacity", client.Info{Usage: full, NextStart: time.Hour, Settings: both}},
		{"group_limit", "group_limit", client.Info{Usage: free, NextStart: time.Hour, Settings: both}},
	} {
		tt.info.WaitReason = tt.reported
		if got := obstacle(tt.info); got != tt.want {
			t.Errorf("%+v: got %s, want %s", tt.info, got, tt.want)
		}
	}
}
