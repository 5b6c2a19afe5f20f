package resp

import (
	"bufio"
	"errors"
	"reflect"
	"strings"
	"testing"
)

func reading(wire string) *Conn { return &Conn{in: bufio.NewReader(strings.NewReader(wire))} }

func TestReceive(t *testing.T) {
	for wire, want := range map[string]any{
		"+OK\r\n":                       Simple("OK"),
		"-NOSEM no such semaphore\r\n":  Error("NOSEM no such semaphore"),
		":-1\r\n":                       int64(-1),
		"$-1\r\n":                       nil,
		"*-1\r\n":                       nil,
		"_\r\n":                         nil,
		"$0\r\n\r\n":                    "",
		"$4\r\n\r\n\x00a\r\n":           "\r\n\x00a",
		"*2\r\n:1\r\n*0\r\n":            []any{int64(1), []any{}},
		"%1\r\n$1\r\na\r\n:1\r\n":       Map{"a", int64(1)},
		"#t\r\n":                        true,
		">2\r\n+message\r\n$1\r\nx\r\n": []any{Simple("message"), "x"},
	} {
		got, err := reading(wire).Receive()
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %#v, %v, want %#v", wire, got, err, want)
		}
	}
	for _, wire := range []string{"", "OK\r\n", "+OK\n", ":x\r\n", "$5\r\nab", "*2\r\n:1\r\n", "?\r\n", "\n", "$-2\r\n", "$9999999999\r\n", strings.Repeat("*1\r\n", 99) + ":1\r\n"} {
		if got, err := reading(wire).Receive(); err == nil {
			t.Errorf("%q: got %#v, want an error", wire, got)
		}
	}
}

func TestReceiveShallowDoesNotAllocate(t *testing.T) {
	c := reading(strings.Repeat("*3\r\n$1\r\nh\r\n:70000\r\n*1\r\n$-1\r\n:1\r\n", 11))
	allocs := testing.AllocsPerRun(10, func() {
		c.ReceiveShallow()
		if next, err := c.ReceiveShallow(); next != int64(1) {
			t.Fatalf("reply after the array = %v, %v; want 1", next, err)
		}
	})
	if allocs != 0 {
		t.Errorf("got %v allocations, want 0", allocs)
	}
}

// An error can quote a name of 1,024 bytes, which grows to four times that if it is binary.
func TestLineMayExceedTheReadBuffer(t *testing.T) {
	want := Error("ERR " + strings.Repeat("x", 10_000))
	if got, err := reading("-" + string(want) + "\r\n").Receive(); got != want {
		t.Errorf("got %.20v, %v; want the whole error", got, err)
	}
	if _, err := reading("-" + strings.Repeat("x", maxLine) + "\r\n").Receive(); !errors.Is(err, ErrProtocol) {
		t.Errorf("error for an endless line = %v, want ErrProtocol", err)
	}
}
