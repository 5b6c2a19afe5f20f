package fsm

import (
	"bytes"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// everyRequest has one of each kind, with every field set.
func everyRequest() []semaphore.Request {
	all := semaphore.Settings{
		Lease: semaphore.Some(1), MaxLease: semaphore.Some(2), MaxHold: semaphore.Some(3),
		Quarantine: semaphore.Some(0), Idle: semaphore.Some(semaphore.MaxDuration),
		GroupLimit: semaphore.SomeInt(4), MaxWaiters: semaphore.SomeInt(5), Rate: semaphore.NewRate(6, 7, 0),
		Budget: semaphore.NewBudget(8, 9, 0), GroupRate: semaphore.NewRate(10, 11, 12), GroupBudget: semaphore.NewBudget(13, 14, 15),
	}
	ticket := semaphore.Ticket{Process: 1<<64 - 1, Number: 12}
	return []semaphore.Request{
		semaphore.Create{Key: "k", Capacity: semaphore.MaxCapacity, Settings: all, MinToken: 9, IfAbsent: true},
		semaphore.Acquire{Key: "k", Holder: "h", GeneratedHolder: true, Permits: 3, Lease: time.Second, Wait: time.Hour, Create: true, Capacity: 5, Label: "l", NewToken: true},
		semaphore.Acquire{Key: "k", Holder: "", Permits: -1, Lease: semaphore.Persist},
		semaphore.Release{Key: "k", Holder: "h", Token: 1 << 53},
		semaphore.Renew{Key: "k", Holder: "h", Lease: semaphore.Persist, Token: -1},
		semaphore.Cancel{Key: "k", Holder: "h"},
		semaphore.Check{Key: "k", Holder: "h", Token: 7},
		semaphore.Reconcile{Key: "k", Adopt: true, Capacity: 4},
		semaphore.Resize{Key: "\x00\xff\r\n{}", Capacity: semaphore.SomeInt(2), Settings: all},
		semaphore.Inspect{Key: "k"},
		semaphore.Holders{Key: "k", Cursor: 1<<64 - 1, Count: 10},
		semaphore.Waiters{Key: "k", Cursor: 3, Count: 11},
		semaphore.Scan{Cursor: 4, Count: 12},
		semaphore.Delete{Key: "k", Force: true},
		CancelWait{Key: "k", Holder: "h", Ticket: ticket},
		Revoke{Key: "k", Holder: "h", Ticket: ticket},
		Noop{},
		RestoreChunk{ID: "id", Chunk: "\x00\xff", Force: true},
		semaphore.Position{Key: "k", Holder: "h"},
		semaphore.Acquire{Key: "m", Holder: "o", Permits: 1, Wait: time.Hour, Group: "g", Owner: "p1"},
		semaphore.Cancel{Key: "m", Holder: "o", Owner: "p1"},
		semaphore.Release{Key: "m", Holder: "o", Token: 3, Owner: "p1", Force: true},
		semaphore.Acquire{Key: "m", Holder: "g", Permits: 1, Wait: time.Hour, Group: "g", Priority: time.Minute, MaxWaiters: 3},
		semaphore.SetGroup{Key: "m", Group: "g", Reset: true, Limit: semaphore.SomeInt(0), Weight: semaphore.SomeInt(2)},
		semaphore.Groups{Key: "m", Cursor: 1, Count: 13, Group: "g", HasGroup: true},
		semaphore.Pause{Key: "m", Duration: time.Second},
		firstUse("t", &semaphore.Template{Capacity: semaphore.SomeInt(0), Settings: semaphore.Settings{Rate: semaphore.NewRate(6, time.Second, 7)}}),
		semaphore.Release{Key: "m", Holder: "g", OnlyGroups: "g "},
		semaphore.Renew{Key: "m", Holder: "g", OnlyGroups: "a* b "},
		semaphore.Cancel{Key: "m", Holder: "g", OnlyGroups: " "},
		semaphore.Check{Key: "m", Holder: "g", Token: 7, OnlyGroups: "g "},
		semaphore.Position{Key: "m", Holder: "g", OnlyGroups: "g "},
		Resume{acquire("h", 1, 0, time.Minute), semaphore.Ticket{Process: 1, Number: 2}},
	}
}

func decodeOne(data string) (semaphore.Request, error) {
	r := &reader{rest: data}
	var q semaphore.Request
	switch kind := r.byte(); kind {
	case kindAcquire:
		acquire, packed := r.acquire()
		if packed != noTemplate {
			template, err := packed.unpack()
			if err != nil {
				return nil, err
			}
			acquire.Template = &template
		}
		q = acquire
	case kindRelease, kindReleaseInGroups:
		q = r.release(kind)
	case kindRenew, kindRenewInGroups:
		q = r.renew(kind)
	default:
		q = r.otherRequest(kind)
	}
	return q, r.end()
}

func TestRequestsRoundTrip(t *testing.T) {
	for _, want := range everyRequest() {
		got, err := decodeOne(string(AppendRequest(nil, want)))
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v, want %+v", got, err, want)
		}
	}
}

func TestTruncatedRequestIsAnError(t *testing.T) {
	for _, q := range everyRequest() {
		data := AppendRequest(nil, q)
		for n := range data {
			if _, err := decodeOne(string(data[:n])); err == nil {
				t.Errorf("%T: the first %d of %d bytes were accepted", q, n, len(data))
			}
		}
	}
}

// The encoding of these requests is written by hand, so a new field could be forgotten.
func TestHandWrittenEncodingsHaveEveryField(t *testing.T) {
	for _, empty := range []semaphore.Request{semaphore.Acquire{}, semaphore.Release{}, semaphore.Renew{}} {
		for field := range reflect.TypeOf(empty).Fields() {
			if field.Name == "Async" {
				continue
			}
			request := reflect.New(reflect.TypeOf(empty)).Elem()
			switch value := request.FieldByIndex(field.Index); value.Kind() {
			case reflect.String:
				value.SetString("x")
			case reflect.Bool:
				value.SetBool(true)
			case reflect.Pointer:
				value.Set(reflect.ValueOf(&semaphore.Template{}))
			case reflect.Struct:
				value.Set(reflect.ValueOf(semaphore.SomeInt(1)))
			default:
				value.SetInt(1)
			}
			if field.Name == "User" {
				request.FieldByName("Force").SetBool(true) // only a forced release has a user
			}
			want := request.Interface().(semaphore.Request)
			if got, err := decodeOne(string(AppendRequest(nil, want))); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%T.%s: got %+v, %v, want %+v", want, field.Name, got, err, want)
			}
		}
	}
}

func TestOverlongHolderIsRejected(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1})
	wantCode(t, n.at(0, acquire(strings.Repeat("h", maxText+1), 1, 0, 0)), semaphore.CodeInvalid)
}

// FuzzRequest checks that a decoded request encodes to the same bytes.
func FuzzRequest(f *testing.F) {
	for _, q := range everyRequest() {
		f.Add(AppendRequest(nil, q))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		q, err := decodeOne(string(data))
		if err != nil {
			return
		}
		if again := AppendRequest(nil, q); !bytes.Equal(again, data) {
			t.Errorf("got %x for %+v, want %x", again, q, data)
		}
	})
}
