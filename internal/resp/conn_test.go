package resp

import "testing"

func TestAppend(t *testing.T) {
	buf := make([]byte, 0, 64)
	allocs := testing.AllocsPerRun(10, func() { buf = Append(buf[:0], t.Name(), "", 1000*cap(buf), int64(-1)) })
	if want := "*4\r\n$10\r\nTestAppend\r\n$0\r\n\r\n$5\r\n64000\r\n$2\r\n-1\r\n"; string(buf) != want || allocs != 0 {
		t.Errorf("got %q with %v allocations, want %q with none", buf, allocs, want)
	}
}
