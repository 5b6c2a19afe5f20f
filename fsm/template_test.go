package fsm

import (
	"reflect"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func firstUse(key string, t *semaphore.Template) semaphore.Acquire {
	return semaphore.Acquire{Key: key, Holder: "h", Permits: 1, Template: t}
}

// The encoding and Settings.With are written by hand, so a new setting could be forgotten.
func TestTemplateCarriesEverySetting(t *testing.T) {
	values := map[reflect.Type]any{
		reflect.TypeFor[semaphore.OptionalInt]():      semaphore.SomeInt(1),
		reflect.TypeFor[semaphore.OptionalDuration](): semaphore.Some(time.Minute),
		reflect.TypeFor[semaphore.OptionalRate]():     semaphore.NewRate(2, time.Second, 3),
	}
	for field := range reflect.TypeFor[semaphore.Settings]().Fields() {
		var want semaphore.Template
		reflect.ValueOf(&want.Settings).Elem().FieldByIndex(field.Index).Set(reflect.ValueOf(values[field.Type]))

		r := borrow(appendTemplate(nil, &want))
		if got, err := packedTemplate(r.text()).unpack(); err != nil || got != want {
			t.Errorf("%s: got %+v, %v, want %+v", field.Name, got, err, want)
		}
		if got := (semaphore.Settings{}).With(want.Settings); got != want.Settings {
			t.Errorf("%s: With gives %+v, want %+v", field.Name, got, want.Settings)
		}
	}
}

func TestInvalidTemplateIsRejected(t *testing.T) {
	n := newNode(t)
	for _, template := range []*semaphore.Template{
		{Capacity: semaphore.SomeInt(-1)},
		{Capacity: semaphore.SomeInt(1), Settings: semaphore.Settings{Lease: semaphore.Some(-1)}},
	} {
		wantCode(t, n.at(0, firstUse("k", template)), semaphore.CodeInvalid)
	}
	if _, err := packedTemplate("\x01").unpack(); err == nil {
		t.Error("a truncated template was accepted")
	}
}
