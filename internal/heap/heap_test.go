package heap

import (
	"math/rand/v2"
	"testing"
)

type item struct {
	key   int
	index int32
}

func (i *item) Before(other *item) bool { return i.key < other.key }
func (i *item) HeapIndex() *int32       { return &i.index }

func TestHeapAgreesWithASet(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	items := make([]item, 64)
	set := map[*item]bool{}
	var h Heap[*item]

	for step := range 20_000 {
		x := &items[random.IntN(len(items))]
		switch op := random.IntN(8); {
		case op == 0: // x may be absent, with a stale index
			if got := h.Remove(x); got != set[x] {
				t.Fatalf("step %d: Remove returned %v, want %v", step, got, set[x])
			}
			delete(set, x)
		case op == 1 && len(set) > 0:
			first := h.Pop()
			delete(set, first)
			for other := range set {
				if other.Before(first) {
					t.Fatalf("step %d: popped %d before %d", step, first.key, other.key)
				}
			}
		case set[x]:
			x.key = random.IntN(50)
			h.Fix(x)
		default:
			h.Push(x)
			set[x] = true
		}

		if len(h) != len(set) {
			t.Fatalf("step %d: got %d items, want %d", step, len(h), len(set))
		}
		for i, x := range h {
			if !set[x] || int(x.index) != i || x.Before(h[(i-1)/2]) {
				t.Fatalf("step %d: %+v does not belong at index %d", step, *x, i)
			}
		}
	}
}
