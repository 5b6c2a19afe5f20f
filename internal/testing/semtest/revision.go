package semtest

import (
	"time"

	"github.com/semserver/semserver/semaphore"
)

// revisionCases cover changes that name the revision that they expect.
func revisionCases() []testCase {
	return []testCase{
		{"LateResizeChangesNothing", lateResizeChangesNothing},
		{"LateResumeEndsNoNewerPause", lateResumeEndsNoNewerPause},
		{"OnlyChangesRaiseTheRevision", onlyChangesRaiseTheRevision},
		{"RevisionDoesNotRepeatAfterDelete", revisionDoesNotRepeatAfterDelete},
	}
}

// The first resize changes no value. It must raise the revision all the same, or its copy would pass later.
func lateResizeChangesNothing(s *sem) {
	s.create(100)
	first := semaphore.Resize{Key: s.key, Capacity: semaphore.SomeInt(100), IfRevision: s.info().Revision}
	value[semaphore.Usage](s, first)
	s.wantRejected(semaphore.CodeConflict, first)

	value[semaphore.Usage](s, semaphore.Resize{Key: s.key, Capacity: semaphore.SomeInt(2), IfRevision: s.info().Revision})
	s.wantRejected(semaphore.CodeConflict, first)
	equal(s, "capacity", s.info().Capacity, 2)
}

func lateResumeEndsNoNewerPause(s *sem) {
	s.create(1)
	resume := semaphore.Pause{Key: s.key, IfRevision: s.info().Revision}
	s.number(semaphore.Pause{Key: s.key, Duration: long})
	s.wantRejected(semaphore.CodeConflict, resume)
	s.wantNoPermit(semaphore.Acquire{Holder: "a"})

	resume.IfRevision = s.info().Revision
	equal(s, "rest of the pause", s.number(resume), 0)
	s.grant(semaphore.Acquire{Holder: "a"})
}

func onlyChangesRaiseTheRevision(s *sem) {
	s.grant(semaphore.Acquire{Holder: "a", Create: true, Capacity: 2})
	for _, step := range []struct {
		request semaphore.Request
		raises  bool
	}{
		{semaphore.Create{Key: s.key, Capacity: 2}, true}, // confirms the semaphore
		{semaphore.Create{Key: s.key, Capacity: 2}, false},
		{s.request(semaphore.Acquire{Holder: "b"}), false},
		{semaphore.Renew{Key: s.key, Holder: "b"}, false},
		{semaphore.Release{Key: s.key, Holder: "b"}, false},
		{semaphore.Resize{Key: s.key, Capacity: semaphore.SomeInt(2)}, true},
		{semaphore.Resize{Key: s.key, Capacity: semaphore.SomeInt(3), IfRevision: 1 << 52}, false},
		{semaphore.Pause{Key: s.key}, true},
		{semaphore.Pause{Key: s.key, Duration: long}, true},
		{semaphore.Pause{Key: s.key, Duration: time.Millisecond}, false},
		{semaphore.Pause{Key: s.key, Duration: 2 * long}, true},
	} {
		before := s.info().Revision
		s.do(step.request)
		after := s.info().Revision
		if before < 1 || after < before || (after > before) != step.raises {
			s.Fatalf("%#v took the revision from %d to %d, want raised = %v", step.request, before, after, step.raises)
		}
	}
}

// The batch runs at one instant, so the clock alone cannot tell the revisions apart.
func revisionDoesNotRepeatAfterDelete(s *sem) {
	create := semaphore.Create{Key: s.key, Capacity: 1}
	inspect := semaphore.Inspect{Key: s.key}
	replies := s.backend.Do([]semaphore.Request{create, inspect, semaphore.Delete{Key: s.key}, create})
	first, ok := replies[1].Value.(*semaphore.Info)
	if !ok {
		s.Fatalf("got %+v, want an Info", replies[1])
	}
	s.wantRejected(semaphore.CodeConflict, semaphore.Resize{Key: s.key, Capacity: semaphore.SomeInt(100), IfRevision: first.Revision})
}
