package fsm

import (
	"strings"
	"testing"
	"unsafe"

	"github.com/semserver/semserver/semaphore"
)

func TestGrantSplitsItsText(t *testing.T) {
	for _, want := range [][4]string{{"holder", "group", "owner", "label"}, {"h", "", "", ""}, {"", "", "o", "l"}} {
		g := newGrant(want[0], want[1], want[2], want[3], 1)
		if got := [4]string{g.holder(), g.group(), g.owner(), g.label()}; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// A larger grant or waiter would move into the allocator's next size class.
func TestGrantAndWaiterStaySmall(t *testing.T) {
	if got := unsafe.Sizeof(grant{}); got > 128 {
		t.Errorf("got a grant of %d bytes, want at most 128", got)
	}
	if got := unsafe.Sizeof(waiter{}); got > 160 {
		t.Errorf("got a waiter of %d bytes, want at most 160", got)
	}
}

func TestGrantBeyondTheCapacityPanics(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 2}, acquire("a", 1, 0, 0))
	defer func() {
		if message, _ := recover().(string); !strings.Contains(message, "exceeds the capacity 2") {
			t.Errorf("got the panic %q, want one about the capacity", message)
		}
	}()
	n.s.issue(n.s.byName.get("k"), newGrant("b", "", "", "", 1), 2, persist)
}
