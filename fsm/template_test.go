package fsm

import (
	"fmt"
	"slices"
	"testing"

	"github.com/semserver/semserver/semaphore"
)

func templateWithGroups(capacity int64, count int) *semaphore.Template {
	var groups []semaphore.SetGroup
	for i := range count {
		groups = append(groups, semaphore.SetGroup{Group: fmt.Sprint("tenant-", i), Limit: semaphore.SomeInt(1)})
	}
	return semaphore.NewTemplate(semaphore.SomeInt(capacity), semaphore.Settings{}, groups)
}

func store(t *semaphore.Template) StoreTemplates {
	return StoreTemplates{Templates: []semaphore.Template{*t}}
}

func firstUse(key string, t *semaphore.Template) semaphore.Acquire {
	return semaphore.Acquire{Key: key, Holder: "h", Permits: 1, Template: t}
}

func TestTemplatesBelongToTheirSessionAndSurviveASnapshot(t *testing.T) {
	n := newNode(t)
	template := templateWithGroups(2, 3)
	n.at(0, store(template))
	n.s = mustReadSnapshot(t, snapshotOf(t, n.s))

	n.process = 2
	wantCode(t, n.at(0, firstUse("k", template)), semaphore.CodeInvalid)

	n.process = 1
	n.grant(n.at(0, firstUse("k", template)))
	if got := n.info(0, "k").Groups; got != 4 {
		t.Errorf("got %d groups, want the template's 3 and the holder's", got)
	}
}

func TestInvalidTemplateIsNotStored(t *testing.T) {
	for _, template := range []*semaphore.Template{
		templateWithGroups(-1, 0),
		templateWithGroups(1, semaphore.MaxTemplateGroups+1),
		{ID: 1, Settings: semaphore.Settings{Lease: semaphore.Some(-1)}},
		{ID: 1, Groups: []semaphore.SetGroup{{Weight: semaphore.SomeInt(0)}}},
	} {
		n := newNode(t)
		wantCode(t, n.at(0, store(template)), semaphore.CodeInvalid)
		wantCode(t, n.at(0, firstUse("k", template)), semaphore.CodeInvalid)
	}
}

func TestGroupsOfATemplateCountTowardTheQuota(t *testing.T) {
	n := newNode(t)
	template := templateWithGroups(2, 100)
	n.limits.MaxMemory = 150 * groupBytes
	n.at(0, store(template))
	n.grant(n.at(0, firstUse("a", template)))

	before := n.s.Stats()
	wantCode(t, n.at(0, firstUse("b", template)), semaphore.CodeOOM)
	if got := n.s.Stats(); got != before {
		t.Errorf("got %+v, want %+v", got, before)
	}
}

func TestOneEntryCreatesALimitedNumberOfGroups(t *testing.T) {
	n := newNode(t)
	n.s.budgets.templateGroups = 100
	large := templateWithGroups(2, 50)
	small := templateWithGroups(2, smallTemplate)
	n.at(0, store(large), store(small))

	replies := n.at(0, firstUse("a", large), firstUse("b", large), firstUse("c", large), firstUse("a", large), firstUse("d", small))
	n.grant(replies[0:1])
	n.grant(replies[1:2])
	wantCode(t, replies[2:3], semaphore.CodeBusy)
	n.grant(replies[3:4]) // it exists
	n.grant(replies[4:5])
	n.grant(n.at(0, firstUse("c", large)))
}

func TestReloadsDoNotGrowASessionForever(t *testing.T) {
	n := newNode(t)
	var sent SentTemplates
	kept := templateWithGroups(1, 1)
	const reloads = 2 * maxSentItems / semaphore.MaxTemplateGroups
	for i := range int64(reloads) {
		requests := []semaphore.Request{
			firstUse("changed", templateWithGroups(1+i, semaphore.MaxTemplateGroups)),
			firstUse("kept", kept),
			semaphore.Delete{Key: "changed", Force: true},
			semaphore.Delete{Key: "kept", Force: true},
		}
		request, _ := sent.Prepare(slices.Values(requests))
		n.at(0, request)

		replies := n.at(0, requests...)
		n.grant(replies[0:1])
		n.grant(replies[1:2])
		if got := len(n.s.sessions[0].templates); got > reloads/2+2 {
			t.Fatalf("the session has %d templates after %d reloads", got, i)
		}
	}
}

// BenchmarkTemplate measures an acquire and a release under a template with the most groups.
func BenchmarkTemplate(b *testing.B) {
	template := templateWithGroups(2, semaphore.MaxTemplateGroups)
	for name, requests := range map[string][]semaphore.Request{
		"first use":         {firstUse("new", template), semaphore.Delete{Key: "new", Force: true}},
		"later use":         {firstUse("k", template), release("h")},
		"without templates": {firstUse("k", nil), release("h")},
	} {
		b.Run(name, func(b *testing.B) {
			n := newNode(b)
			n.at(0, store(template), firstUse("k", template), release("h"))
			entry := entryOf(0, requests...)
			for b.Loop() {
				n.s.sessions[0].Next = 1
				mustApply(b, n.s, entry, wantAll)
			}
			b.ReportMetric(float64(len(entry)), "bytes")
		})
	}
}
