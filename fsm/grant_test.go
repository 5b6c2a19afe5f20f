package fsm

import (
	"strings"
	"testing"
	"unsafe"
)

func TestGrantCopiesTextsOfAnyLength(t *testing.T) {
	for size := range 2*shortText + 1 {
		for holder := range size + 1 {
			text := strings.Repeat("h", holder) + strings.Repeat("l", size-holder)
			g := newGrant(text[:holder], "group", "owner", text[holder:])
			c := g.clone(1)
			for _, got := range []*grant{g, c} {
				if got.group() != "group" || got.owner() != "owner" {
					t.Errorf("got the group %q and the owner %q", got.group(), got.owner())
				}
				if got.holder() != text[:holder] || got.label() != text[holder:] {
					t.Errorf("got %q and %q, want %q and %q", got.holder(), got.label(), text[:holder], text[holder:])
				}
			}
			if size > 0 && unsafe.StringData(c.text) == unsafe.StringData(g.text) {
				t.Errorf("size %d: the clone shares memory with the original", size)
			}
		}
	}
}

// A larger grant or waiter would move into the allocator's next size class.
func TestGrantAndWaiterStaySmall(t *testing.T) {
	if got := unsafe.Sizeof(grant{}); got > 112 {
		t.Errorf("got a grant of %d bytes, want at most 112", got)
	}
	if got := unsafe.Sizeof(waiter{}); got > 128 {
		t.Errorf("got a waiter of %d bytes, want at most 128", got)
	}
}
