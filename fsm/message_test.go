package fsm

import (
	"bytes"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/tinylib/msgp/msgp"
)

// mapOf returns a map with the given fields.
func mapOf(fields ...[]byte) []byte {
	return append(msgp.AppendMapHeader(nil, uint32(len(fields))), slices.Concat(fields...)...)
}

// fieldOf returns a key, followed by a value that is already encoded.
func fieldOf(key string, value []byte) []byte {
	return append(msgp.AppendString(nil, key), value...)
}

func intField(key string, n int64) []byte { return fieldOf(key, msgp.AppendInt64(nil, n)) }

func TestUnknownFieldIsAnError(t *testing.T) {
	inspect := func(key string) []byte {
		return mapOf(fieldOf("10", mapOf(fieldOf(key, msgp.AppendString(nil, "k")))))
	}
	if err := unmarshal(inspect("Key"), new(requestMessage)); err != nil {
		t.Errorf("got %v for a known field", err)
	}
	err := unmarshal(inspect("Color"), new(requestMessage))
	if err == nil || !strings.Contains(err.Error(), `unknown field "Color"`) {
		t.Errorf("got %v, want an error that names the unknown field", err)
	}
}

func TestMessageHasOneEncoding(t *testing.T) {
	regular := mapOf(intField("1", 1), intField("2", 1))
	if err := unmarshal(regular, new(storedWaiter)); err != nil {
		t.Errorf("got %v for the regular encoding", err)
	}

	for name, data := range map[string][]byte{
		"keys out of order": mapOf(intField("2", 1), intField("1", 1)),
		"repeated key":      mapOf(intField("1", 1), intField("1", 1)),
		"zero field":        mapOf(intField("1", 0)),
		"overflow":          mapOf(fieldOf("h", msgp.AppendUint64(nil, math.MaxUint16+2))),
		"wrong type":        mapOf(intField("t", 1)),
		"short ticket":      mapOf(fieldOf("10", []byte{0x91, 1, 1})),
		"truncated":         slices.Clone(regular[:len(regular)-1]),
		"trailing byte":     append(slices.Clone(regular), 0),
	} {
		if err := unmarshal(data, new(storedWaiter)); err == nil {
			t.Errorf("%s: the message was accepted", name)
		}
	}
}

func TestHostileMessageAllocatesLittle(t *testing.T) {
	for name, data := range map[string][]byte{
		"false array length": mapOf(fieldOf("s", msgp.AppendArrayHeader(nil, math.MaxInt32/16))),
		"false map length":   msgp.AppendMapHeader(nil, math.MaxUint32),
		"deep nesting":       mapOf(fieldOf("s", bytes.Repeat([]byte{0x91}, 10<<20))),
	} {
		var err error
		n := allocated(func() { err = unmarshal(data, new(grantMessage)) })
		if err == nil || n > 1<<20 {
			t.Errorf("%s: got %v and %d bytes allocated, want an error and few bytes", name, err, n)
		}
	}
}
