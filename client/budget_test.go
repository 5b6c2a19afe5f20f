package client

import (
	"context"
	"fmt"
	"testing"
	"time"
)

// slowBudget refills so slowly that it gains no token during a test.
var slowBudget = Rate{Amount: 1000, Period: 30 * 24 * time.Hour, Burst: 1000}

func setupBudget(t *testing.T) *fixture {
	f := setup(t)
	_, err := f.direct.Resize(t.Context(), "s", 1, Settings{Budget: &slowBudget})
	wantErr(t, err, nil)
	return f
}

func TestSettle(t *testing.T) {
	for name, test := range map[string]struct {
		calls []int64
		want  int64
	}{
		"never":     {nil, 300},
		"lower":     {[]int64{100}, 100},
		"higher":    {[]int64{400}, 400},
		"zero":      {[]int64{0}, 0},
		"twice":     {[]int64{400, 100}, 100},
		"negative":  {[]int64{100, -1}, 100},
		"excessive": {[]int64{1<<63 - 1}, slowBudget.Amount},
	} {
		t.Run(name, func(t *testing.T) {
			f := setupBudget(t)
			p := acquire(t, f.direct, Cost(300))
			for _, cost := range test.calls {
				p.Settle(cost)
			}
			wantEqual(t, "cost before the release", f.info("cost_total"), 300)
			wantErr(t, p.Release(), nil)

			info, err := f.direct.Info(t.Context(), "s")
			wantErr(t, err, nil)
			wantEqual(t, "Budget", *info.Settings.Budget, slowBudget)
			wantEqual(t, "CostTotal", info.Counters.CostTotal, test.want)
			wantEqual(t, "BudgetAvailable", info.BudgetAvailable, slowBudget.Burst-test.want)
		})
	}
}

func TestReleaseByHolderSettlesOnce(t *testing.T) {
	f := setupBudget(t)
	p := acquire(t, f.direct, Cost(300))
	wantErr(t, detach(p), nil)
	for _, want := range []Removal{Removed, NotFound} {
		result, err := f.direct.Release(t.Context(), "s", p.Holder(), AnyToken, ReleaseOptions{Cost: new(int64(200))})
		wantErr(t, err, nil)
		wantEqual(t, "Release", result, want)
	}
	wantEqual(t, "cost", f.info("cost_total"), 200)
}

// The estimate must stand if another process may have worked under the same grant.
func TestDoRefundsWorkThatNeverStarts(t *testing.T) {
	for name, test := range map[string]struct {
		options []Option
		want    int64
	}{
		"random holder": {nil, 0},
		"exclusive":     {[]Option{Holder("h"), Exclusive()}, 0},
		"shared":        {[]Option{Holder("h")}, 300},
		"takeover":      {[]Option{Holder("h"), Takeover()}, 300},
	} {
		t.Run(name, func(t *testing.T) {
			f := setupBudget(t)
			ended, cancel := context.WithCancel(t.Context())
			cancel()

			p, err := f.direct.acquire(t.Context(), ended, "s", append(test.options, Cost(300)))
			wantErr(t, err, nil)
			wantErr(t, p.run(nil), context.Canceled)
			wantEqual(t, "cost", f.info("cost_total"), test.want)
		})
	}
}

func TestGroupBudget(t *testing.T) {
	f := setup(t)
	c, ctx := f.direct, t.Context()
	budget := Rate{Amount: 1000, Period: slowBudget.Period, Burst: 100}
	wantErr(t, c.SetGroup(ctx, "s", "g", GroupOverride{Budget: &budget}), nil)
	start(ctx, t, c, Group("g"), Cost(1001))(ErrTooMany)
	wantErr(t, acquire(t, c, Group("g"), Cost(300)).Release(), nil)

	waiter := start(ctx, t, c, Group("g"), Cost(7), Priority(time.Minute))
	f.await("waiters", 1)
	wantEqual(t, "waiter", fmt.Sprint(f.head().Priority, f.head().Cost), "1m0s 7")
	for g, err := range c.Groups(ctx, "s") {
		wantErr(t, err, nil)
		wantEqual(t, "Rate", g.Rate, nil)
		wantEqual(t, "Budget", *g.Budget, budget)
		wantEqual(t, "BudgetAvailable", g.BudgetAvailable, -200)
		wantEqual(t, "WaitReason", g.WaitReason, WaitGroupBudget)
		wantEqual(t, "NextStart is days away", g.NextStart > 24*time.Hour, true)
	}

	wantErr(t, c.SetGroup(ctx, "s", "g", GroupOverride{Budget: &Rate{}}), nil)
	waiter(nil)
}
