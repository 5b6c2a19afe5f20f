package semtest

import (
	"time"

	"github.com/semserver/semserver/semaphore"
)

// month is a period in which a bucket of a few tokens does not refill noticeably.
const month = semaphore.MaxPeriod

// rateCases cover rates, budgets, pauses and priorities. Groups are left out, because Redis mode has none.
func rateCases() []testCase {
	return []testCase{
		{"RateServesTheQueueWithoutTraffic", rateServesTheQueueWithoutTraffic},
		{"RateCountsGrants", rateCountsGrants},
		{"ReleaseSettlesTheCostOnce", releaseSettlesTheCostOnce},
		{"CostAboveTheBudgetIsRejected", costAboveTheBudgetIsRejected},
		{"NewerCostOfAWaiterCounts", newerCostOfAWaiterCounts},
		{"RevokeRefundsOnlyTheBudget", revokeRefundsOnlyTheBudget},
		{"ChangeOfTheBudgetKeepsItsLevel", changeOfTheBudgetKeepsItsLevel},
		{"LargerBurstAddsTheDifference", largerBurstAddsTheDifference},
		{"ChangeKeepsAChosenBurst", changeKeepsAChosenBurst},
		{"RollbackDoesNotRefillAnAllowance", rollbackDoesNotRefillAnAllowance},
		{"ChangeCutsADebtToOnePeriod", changeCutsADebtToOnePeriod},
		{"TemplateLimitsTheFirstGrants", templateLimitsTheFirstGrants},
		{"IdleWaitsForAFullBucket", idleWaitsForAFullBucket},
		{"PauseKeepsTheQueueInOrderOfPriority", pauseKeepsTheQueueInOrderOfPriority},
	}
}

func budgetOf(tokens int64) semaphore.Settings {
	return semaphore.Settings{Budget: semaphore.NewBudget(tokens, month, tokens)}
}

func (s *sem) settle(holder string, cost int64) int64 {
	s.Helper()
	return s.number(semaphore.Release{Key: s.key, Holder: holder, Cost: semaphore.SomeInt(cost)})
}

func (s *sem) change(capacity int64, settings semaphore.Settings) {
	s.Helper()
	value[semaphore.Usage](s, semaphore.Resize{Key: s.key, Capacity: semaphore.SomeInt(capacity), Settings: settings})
}

func rateServesTheQueueWithoutTraffic(s *sem) {
	const period = 200 * time.Millisecond
	s.create(9, semaphore.Settings{Rate: semaphore.NewRate(2, period, 0)})
	began := time.Now()
	s.grant(semaphore.Acquire{Holder: "a"})
	second := s.waitUnlessFree(semaphore.Acquire{Holder: "b"})
	third := s.waitUnlessFree(semaphore.Acquire{Holder: "c"})
	s.wantLargerToken(second.granted(), third.granted())
	s.notBefore(began, period)
}

func rateCountsGrants(s *sem) {
	s.create(9, semaphore.Settings{Rate: semaphore.NewRate(1, month, 2)})
	s.grant(semaphore.Acquire{Holder: "a", Permits: 5})
	s.grant(semaphore.Acquire{Holder: "a", Permits: 5})
	s.grant(semaphore.Acquire{Holder: "a", Permits: 5, NewToken: true})
	s.grant(semaphore.Acquire{Holder: "b"})
	equal(s, "release", s.release("a"), 1)

	refused := s.do(s.request(semaphore.Acquire{Holder: "c"}))
	equal(s, "value", refused.Value, nil)
	equal(s, "days to retry", refused.RetryAfter.Round(24*time.Hour), month)
	equal(s, "reason of the refusal", refused.WaitReason, semaphore.WaitRate)
	equal(s, "reason without waiters", s.info().WaitReason, semaphore.WaitNone)
	s.wait(semaphore.Acquire{Holder: "c"})
	equal(s, "reason", s.info().WaitReason, semaphore.WaitRate)
}

func releaseSettlesTheCostOnce(s *sem) {
	s.create(9, budgetOf(100))
	s.grant(semaphore.Acquire{Holder: "a", Cost: 100})
	w := s.wait(semaphore.Acquire{Holder: "b", Cost: 10})
	equal(s, "reason", s.info().WaitReason, semaphore.WaitBudget)

	equal(s, "release", s.settle("a", 40), 1)
	w.granted()
	equal(s, "second release", s.settle("a", 0), 0)
	equal(s, "tokens", s.info().BudgetAvailable, 50)

	equal(s, "release above the budget", s.settle("b", 5000), 1)
	equal(s, "tokens in debt", s.info().BudgetAvailable, -40)
	equal(s, "total", s.info().Counters.CostTotal, 140)
}

func costAboveTheBudgetIsRejected(s *sem) {
	s.create(0, budgetOf(100))
	s.wantRejected(semaphore.CodeTooMany, s.request(semaphore.Acquire{Holder: "a", Cost: 101, Wait: long}))
	large := s.wait(semaphore.Acquire{Holder: "large", Cost: 60})
	small := s.wait(semaphore.Acquire{Holder: "small", Cost: 50})
	s.change(1, budgetOf(50))
	large.wantRejected(semaphore.CodeTooMany)
	small.granted()
}

func newerCostOfAWaiterCounts(s *sem) {
	s.create(0, budgetOf(100))
	s.wait(semaphore.Acquire{Holder: "a", Cost: 10})
	newer := s.wait(semaphore.Acquire{Holder: "a", Cost: 30})
	s.resize(1)
	newer.granted()

	// Once granted, the estimate stands.
	s.grant(semaphore.Acquire{Holder: "a", Cost: 50, NewToken: true})
	equal(s, "tokens", s.info().BudgetAvailable, 70)
	holders := value[*semaphore.HolderPage](s, semaphore.Holders{Key: s.key, Count: 1})
	equal(s, "listed cost", holders.Rows[0].Cost, 30)
}

func revokeRefundsOnlyTheBudget(s *sem) {
	settings := budgetOf(100)
	settings.Rate = semaphore.NewRate(1, month, 0)
	s.create(1, settings)
	s.backend.Revoke(s.key, s.grant(semaphore.Acquire{Holder: "a", Cost: 30}), false)
	s.awaitUsage(0, 1, 0)
	equal(s, "tokens", s.info().BudgetAvailable, 100)
	s.wantNoPermit(semaphore.Acquire{Holder: "b"})
}

func changeOfTheBudgetKeepsItsLevel(s *sem) {
	s.create(9, budgetOf(100))
	s.grant(semaphore.Acquire{Holder: "a", Cost: 70})
	s.change(9, semaphore.Settings{Budget: semaphore.NewBudget(200, month, 100)})
	equal(s, "tokens after raising", s.info().BudgetAvailable, 30)
	s.change(9, budgetOf(20))
	equal(s, "tokens after lowering", s.info().BudgetAvailable, 20)

	s.grant(semaphore.Acquire{Holder: "b", Cost: 20})
	w := s.wait(semaphore.Acquire{Holder: "c"})
	s.change(9, budgetOf(0))
	w.granted()
}

func largerBurstAddsTheDifference(s *sem) {
	const day = 24 * time.Hour
	s.create(9, semaphore.Settings{Budget: semaphore.NewBudget(50_000, day, 50_000)})
	s.grant(semaphore.Acquire{Holder: "a", Cost: 30_000})
	s.grant(semaphore.Acquire{Holder: "b", Cost: 30_000})
	w := s.wait(semaphore.Acquire{Holder: "c"})

	s.change(9, semaphore.Settings{Budget: semaphore.NewBudget(500_000, day, 500_000)})
	w.granted()
	equal(s, "thousands of tokens", (s.info().BudgetAvailable+500)/1000, 440)
}

func changeKeepsAChosenBurst(s *sem) {
	change := func(amount, burst int64) [2]int64 {
		bucket := semaphore.OptionalRate{Set: true, Amount: amount, Period: month, Burst: burst}
		s.change(9, semaphore.Settings{Rate: bucket, Budget: bucket})
		settings := s.info().Settings
		return [2]int64{settings.Rate.Burst, settings.Budget.Burst}
	}
	s.create(9, semaphore.Settings{})
	equal(s, "default bursts", change(1000, 0), [2]int64{1, 50})
	equal(s, "default bursts of a new amount", change(2000, 0), [2]int64{1, 100})
	equal(s, "chosen bursts", change(2000, 700), [2]int64{700, 700})
	equal(s, "chosen bursts with a new amount", change(1000, 0), [2]int64{700, 700})

	off := semaphore.OptionalRate{Set: true}
	s.change(9, semaphore.Settings{Rate: off, Budget: off})
	equal(s, "bursts after switching off and on", change(1000, 0), [2]int64{1, 50})
}

func rollbackDoesNotRefillAnAllowance(s *sem) {
	s.create(9, budgetOf(100))
	s.grant(semaphore.Acquire{Holder: "a", Cost: 70})
	for _, amount := range []int64{200, 100, 50, 100} {
		s.change(9, budgetOf(amount))
		equal(s, "tokens", s.info().BudgetAvailable, amount-70)
	}
}

func changeCutsADebtToOnePeriod(s *sem) {
	s.create(9, semaphore.Settings{Budget: semaphore.NewBudget(1_000_000, time.Minute, 0)})
	s.grant(semaphore.Acquire{Holder: "a", Cost: 1_000_000})

	s.change(9, semaphore.Settings{Budget: semaphore.NewBudget(1000, time.Minute, 0)})
	if next := s.info().NextStart; next <= 0 || next > time.Minute {
		s.Errorf("the next grant is in %v, want a wait of at most a minute", next)
	}
}

func idleWaitsForAFullBucket(s *sem) {
	const idle = time.Second
	s.create(1, budgetOf(100))
	s.grant(semaphore.Acquire{Holder: "a", Cost: 30})
	s.change(1, semaphore.Settings{Idle: semaphore.Some(idle)})
	equal(s, "release", s.release("a"), 1)
	s.sleep(idle + idle/10)
	equal(s, "tokens", s.info().BudgetAvailable, 70)
}

func pauseKeepsTheQueueInOrderOfPriority(s *sem) {
	s.create(1)
	s.number(semaphore.Pause{Key: s.key, Duration: long})
	plain := s.wait(semaphore.Acquire{Holder: "plain"})
	urgent := s.wait(semaphore.Acquire{Holder: "urgent", Priority: time.Hour})
	equal(s, "reason", s.info().WaitReason, semaphore.WaitPause)
	waiters := value[*semaphore.WaiterPage](s, semaphore.Waiters{Key: s.key, Count: 1})
	equal(s, "listed priority", waiters.Rows[0].Priority, time.Hour)

	equal(s, "end of the pause", s.number(semaphore.Pause{Key: s.key}), 0)
	urgent.granted()
	plain.wantNoReply()
	equal(s, "reason", s.info().WaitReason, semaphore.WaitCapacity)
}
