package wire

import (
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func names(reply any) []string {
	var all []string
	for _, f := range Fields(reply) {
		all = append(all, f.Name)
	}
	return all
}

func TestNamesFollowTheRules(t *testing.T) {
	snakeCase := regexp.MustCompile(`^[a-z]+(_[a-z]+)*$`)
	for _, reply := range []any{
		Semaphore{}, Holder{}, Waiter{}, Group{}, Node{}, Grant{}, SlotRange{},
		Renewal{}, Release{}, Cancellation{}, Deletion{}, Pause{},
	} {
		seen := map[string]bool{}
		for _, field := range reflect.VisibleFields(reflect.TypeOf(reply)) {
			if field.Anonymous {
				continue
			}
			name := strings.TrimSuffix(field.Tag.Get("json"), ",omitempty")
			if !snakeCase.MatchString(name) || seen[name] {
				t.Errorf("%T.%s: got the name %q, want a unique one in snake_case", reply, field.Name, name)
			}
			seen[name] = true
			if strings.Contains(field.Name, "MS") != strings.Contains(name, "_ms") {
				t.Errorf("%T.%s: got the name %q, want _ms exactly for durations", reply, field.Name, name)
			}
		}
	}
}

func TestReferenceNamesEveryField(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/commands.md")
	if err != nil {
		t.Fatal(err)
	}

	replies := map[string]any{
		"Detailed replies":   Grant{LeaseReason: "max_hold", OperatorCapacity: 1},
		"SEM.HOLDERS":        Holder{},
		"SEM.WAITERS":        Waiter{},
		"SEM.NODE LIST":      Node{},
		"SEM.INFO fields":    Semaphore{},
		"SEM.GROUPS columns": Group{},
	}
	for heading, reply := range replies {
		_, section, _ := strings.Cut(string(page), "# "+heading+"\n")
		section, _, _ = strings.Cut(section, "\n#")
		for _, name := range names(reply) {
			// A field is in backquotes or in a list, unlike the same word in a sentence.
			field := regexp.MustCompile("(`|\\[|[:,] (and )?)" + name + `\b`)
			if !field.MatchString(section) {
				t.Errorf("docs/reference/commands.md: the section %q lacks the field %s", heading, name)
			}
		}
	}
}

// fill gives every number in v its own value, counted from *last, and sets every flag.
func fill(v reflect.Value, last *int64) {
	switch v.Kind() {
	case reflect.Struct:
		for _, field := range v.Fields() {
			fill(field, last)
		}
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int64:
		*last++
		v.SetInt(*last)
		if v.Type() == reflect.TypeFor[time.Duration]() {
			v.SetInt(*last * int64(time.Millisecond))
		}
	default:
	}
}

func TestSemaphoreHasEveryNumberOfInfoOnce(t *testing.T) {
	var info semaphore.Info
	var count int64
	fill(reflect.ValueOf(&info).Elem(), &count)

	got := []int64{info.WaitsEnded} // only the history uses it
	for _, f := range Fields(NewSemaphore(&info)) {
		if n, ok := f.Value.(int64); ok {
			got = append(got, n)
		}
	}

	var want []int64
	for n := range count {
		want = append(want, n+1)
	}
	if sorted := slices.Sorted(slices.Values(got)); !slices.Equal(sorted, want) {
		t.Errorf("got %v, want each of 1 to %d once", got, count)
	}
}

// recorder is an Encoder that keeps the lengths and values in one list.
type recorder []any

func (r *recorder) MapHeader(pairs int)      { *r = append(*r, pairs) }
func (r *recorder) ArrayHeader(elements int) { *r = append(*r, elements) }
func (r *recorder) Bulk(s string)            { *r = append(*r, s) }
func (r *recorder) Integer(n int64)          { *r = append(*r, n) }
func (r *recorder) Bool(b bool)              { *r = append(*r, b) }

// wantFields checks that the recorder has a map with these fields, and empties it.
func (r *recorder) wantFields(t *testing.T, fields []Field) {
	t.Helper()
	want := recorder{len(fields)}
	for _, f := range fields {
		if slots, ok := f.Value.([]SlotRange); ok {
			want = append(want, f.Name, len(slots))
			for _, s := range slots {
				want = append(want, 2, s.First, s.Last)
			}
		} else {
			want = append(want, f.Name, f.Value)
		}
	}

	if !slices.Equal(*r, want) {
		t.Errorf("got %v, want %v", *r, want)
	}
	*r = nil
}

func TestDetailsHaveTheFieldsOfJSON(t *testing.T) {
	full := &semaphore.Grant{Holder: "h", Reason: semaphore.LeaseMaxHold, Slots: []semaphore.Range{{First: 11, Last: 12}}}
	fill(reflect.ValueOf(full).Elem(), new(int64))

	var r recorder
	for _, grant := range []*semaphore.Grant{{}, full} {
		EncodeGrant(&r, grant, grant.Lease)
		r.wantFields(t, Fields(NewGrant(grant)))

		EncodeRenewal(&r, 5, grant.Reason)
		r.wantFields(t, Fields(Renewal{LeaseMS: 5, LeaseReason: LeaseReason(grant.Reason)}))
	}

	EncodeRefusal(&r, time.Second, semaphore.WaitPause)
	r.wantFields(t, Fields(Error{RetryAfterMS: 1000, WaitReason: "pause"})[2:]) // without the code and the message
}

func TestRoundingFavorsSafety(t *testing.T) {
	for lease, want := range map[time.Duration]int64{semaphore.Persist: None, time.Microsecond: 1, 2999 * time.Microsecond: 2} {
		if got := LeaseMillis(lease); got != want {
			t.Errorf("LeaseMillis(%v): got %d, want %d", lease, got, want)
		}
	}
	for delay, want := range map[time.Duration]int64{0: 0, time.Nanosecond: 1, 2 * time.Millisecond: 2} {
		if got := DelayMillis(delay); got != want {
			t.Errorf("DelayMillis(%v): got %d, want %d", delay, got, want)
		}
	}
}
