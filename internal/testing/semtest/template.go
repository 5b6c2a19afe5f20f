package semtest

import (
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semaphore"
)

// templateCases cover the settings that a semaphore gets on first use. Groups are left out, as in rateCases.
func templateCases() []testCase {
	return []testCase{
		{"TemplateGivesAllItsSettings", templateGivesAllItsSettings},
		{"TemplateCapacityWinsAndIsSettled", templateCapacityWinsAndIsSettled},
		{"TemplateWithoutCapacityNeedsOne", templateWithoutCapacityNeedsOne},
		{"TemplateLeavesAnExistingSemaphoreAlone", templateLeavesAnExistingSemaphoreAlone},
		{"TemplateAppliesAgainAfterDeletion", templateAppliesAgainAfterDeletion},
		{"TemplateCanSwitchIdleOff", templateCanSwitchIdleOff},
		{"ResizeKeepsTheTemplateButItsIdle", resizeKeepsTheTemplateButItsIdle},
		{"RejectedFirstUseCreatesNothing", rejectedFirstUseCreatesNothing},
		{"ChangeCreatesFromItsTemplate", changeCreatesFromItsTemplate},
	}
}

func template(capacity int64, settings semaphore.Settings) *semaphore.Template {
	return &semaphore.Template{Capacity: semaphore.SomeInt(capacity), Settings: settings}
}

// withTemplate returns the request of a client that asks for a capacity, as a server with a template passes it on.
func withTemplate(holder string, capacity int64, t *semaphore.Template) semaphore.Acquire {
	return semaphore.Acquire{Holder: holder, Create: true, Capacity: capacity, Template: t}
}

func templateGivesAllItsSettings(s *sem) {
	settings := semaphore.Settings{
		Lease: semaphore.Some(long), MaxLease: semaphore.Some(2 * long), MaxHold: semaphore.Some(3 * long),
		Quarantine: semaphore.Some(time.Second), Idle: semaphore.Some(time.Hour), MaxWaiters: semaphore.SomeInt(7),
	}
	g := s.grant(semaphore.Acquire{Holder: "a", Template: template(3, settings)})
	equal(s, "the first grant has the template's lease", g.Lease > Limits().DefaultLease, true)
	equal(s, "settings", s.info().Settings, settings)
	s.wantUsage(1, 2, 0)
}

func templateCapacityWinsAndIsSettled(s *sem) {
	for _, requested := range []int64{1, 100} {
		s.grant(withTemplate("a", requested, template(2, semaphore.Settings{})))
		s.grant(withCapacity("b", 1))
		s.wantUsage(2, 0, 0)
		equal(s, "IDLE", s.info().Settings.Idle, semaphore.Some(Limits().DefaultIdle))
		s.number(semaphore.Delete{Key: s.key, Force: true})
	}
}

func templateWithoutCapacityNeedsOne(s *sem) {
	t := &semaphore.Template{Settings: semaphore.Settings{MaxWaiters: semaphore.SomeInt(7)}}
	s.wantRejected(semaphore.CodeNoSem, s.request(semaphore.Acquire{Holder: "a", Template: t}))

	s.grant(withTemplate("a", 2, t))
	equal(s, "MAXWAITERS", s.info().Settings.MaxWaiters, semaphore.SomeInt(7))
	s.wantNoPermit(withTemplate("b", 1, t))
}

func templateLeavesAnExistingSemaphoreAlone(s *sem) {
	s.grant(withCapacity("a", 2))
	before := s.info().Settings

	// No operator has chosen the capacity of this semaphore, so the request's own number counts.
	t := template(1, semaphore.Settings{MaxWaiters: semaphore.SomeInt(7)})
	s.wantNoPermit(withTemplate("b", 1, t))
	s.grant(semaphore.Acquire{Holder: "b", Template: t})
	equal(s, "settings", s.info().Settings, before)
	s.wantUsage(2, 0, 0)
}

func templateAppliesAgainAfterDeletion(s *sem) {
	brief := template(1, semaphore.Settings{Idle: semaphore.Some(10 * time.Millisecond)})
	s.grant(withTemplate("a", 100, brief))
	s.release("a")
	testutil.Until(s, "the idle semaphore is deleted", func() bool { return s.do(semaphore.Inspect{Key: s.key}).Err != nil })

	// One batch, in which each semaphore gets the template of its own request.
	replies := s.backend.Do([]semaphore.Request{
		s.request(withTemplate("b", 100, template(2, semaphore.Settings{}))),
		semaphore.Inspect{Key: s.key},
		semaphore.Delete{Key: s.key, Force: true},
		s.request(withTemplate("c", 100, template(3, semaphore.Settings{}))),
	})
	for _, reply := range replies {
		equal(s, "error", reply.Err, nil)
	}
	equal(s, "capacity before the Delete", replies[1].Value.(*semaphore.Info).Capacity, 2)
	s.wantUsage(1, 2, 0)
}

func templateCanSwitchIdleOff(s *sem) {
	s.grant(withTemplate("a", 1, template(1, semaphore.Settings{Idle: semaphore.Some(0)})))
	equal(s, "settings", s.info().Settings, semaphore.Settings{})
}

func resizeKeepsTheTemplateButItsIdle(s *sem) {
	s.grant(withTemplate("a", 1, template(1, semaphore.Settings{Lease: semaphore.Some(long), Idle: semaphore.Some(time.Hour)})))
	s.resize(2)
	equal(s, "settings", s.info().Settings, semaphore.Settings{Lease: semaphore.Some(long)})
}

func rejectedFirstUseCreatesNothing(s *sem) {
	t := template(2, semaphore.Settings{MaxLease: semaphore.Some(time.Minute)})
	s.wantRejected(semaphore.CodeTooMany, s.request(semaphore.Acquire{Holder: "a", Permits: 3, Create: true, Capacity: 3, Template: t}))
	s.wantRejected(semaphore.CodeInvalid, s.request(semaphore.Acquire{Holder: "a", Lease: long, Template: t}))
	s.wantRejected(semaphore.CodeNoSem, semaphore.Inspect{Key: s.key})
}

// templateLimitsTheFirstGrants is one of rateCases.
func templateLimitsTheFirstGrants(s *sem) {
	settings := budgetOf(100)
	settings.Rate = semaphore.NewRate(1, month, 0)
	t := template(9, settings)
	s.wantRejected(semaphore.CodeTooMany, s.request(semaphore.Acquire{Holder: "a", Cost: 101, Template: t}))
	s.wantRejected(semaphore.CodeNoSem, semaphore.Inspect{Key: s.key})

	first := s.request(withTemplate("a", 100, t))
	replies := s.backend.Do([]semaphore.Request{first, s.request(withTemplate("b", 100, t)), s.request(withTemplate("c", 100, t))})
	s.wantGrant(replies[0], first)
	s.wantUsage(1, 8, 0)
	equal(s, "tokens", s.info().BudgetAvailable, 99)
}

func changeCreatesFromItsTemplate(s *sem) {
	t := template(2, semaphore.Settings{MaxLease: semaphore.Some(long)})
	s.wantRejected(semaphore.CodeInvalid, semaphore.Resize{Key: s.key, Template: t, Settings: semaphore.Settings{Lease: semaphore.Some(2 * long)}})
	s.wantRejected(semaphore.CodeNoSem, semaphore.Inspect{Key: s.key})

	for capacity, r := range map[int64]semaphore.Request{
		2: semaphore.Pause{Key: s.key, Template: t, Duration: long},
		5: semaphore.Resize{Key: s.key, Template: t, Capacity: semaphore.SomeInt(5)},
	} {
		equal(s, "error", s.do(r).Err, nil)
		equal(s, "capacity", s.info().Capacity, capacity)
		equal(s, "MAXLEASE", s.info().Settings.MaxLease, t.Settings.MaxLease)
		s.number(semaphore.Delete{Key: s.key})
	}
}
