package fsm

import (
	"math"
	"testing"

	"github.com/tinylib/msgp/msgp"
)

// withField returns a message whose only field has the given key and encoded value.
func withField(key string, value []byte) []byte {
	data := msgp.AppendMapHeader(nil, 1)
	data = msgp.AppendString(data, key)
	return append(data, value...)
}

func TestUnknownFieldIsAnError(t *testing.T) {
	one := msgp.AppendInt(nil, 1)
	if err := unmarshal(withField("1", one), new(loss)); err != nil {
		t.Errorf("got %v for a known field", err)
	}
	if err := unmarshal(withField("99", one), new(loss)); err == nil {
		t.Error("an unknown field was accepted")
	}
}

func TestFalseLengthAllocatesNothing(t *testing.T) {
	data := withField("s", msgp.AppendArrayHeader(nil, math.MaxInt32/16))
	var err error
	if n := allocated(func() { err = unmarshal(data, new(grantMessage)) }); err == nil || n > 1<<20 {
		t.Errorf("got %v and %d bytes allocated, want an error and few bytes", err, n)
	}
}
