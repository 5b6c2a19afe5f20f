package fsm

import (
	"fmt"
	"reflect"
	"testing"
)

func TestSetNodesRecordsRemovedNodes(t *testing.T) {
	s := New()
	for _, step := range []struct {
		now  []string
		want Nodes
	}{
		{[]string{"c", "a", "b"}, Nodes{Present: []string{"a", "b", "c"}}},
		{[]string{"a", "b", "c"}, Nodes{Present: []string{"a", "b", "c"}}},
		{[]string{"a", "c"}, Nodes{Present: []string{"a", "c"}, Removed: []string{"b"}}},
		{[]string{"c", "d"}, Nodes{Present: []string{"c", "d"}, Removed: []string{"b", "a"}}},
		{[]string{"a", "c", "d"}, Nodes{Present: []string{"a", "c", "d"}, Removed: []string{"b"}}},
	} {
		s.SetNodes(step.now)
		if got := s.Nodes(); !reflect.DeepEqual(got, step.want) {
			t.Errorf("nodes %v: got %+v, want %+v", step.now, got, step.want)
		}
		if got := restored(t, snapshotOf(t, s)).Nodes(); !reflect.DeepEqual(got, step.want) {
			t.Errorf("nodes %v, from a snapshot: got %+v, want %+v", step.now, got, step.want)
		}
	}
}

func TestOldestRemovedNodesAreForgotten(t *testing.T) {
	s := New()
	for n := range maxRemoved + 2 {
		s.SetNodes([]string{"stays", fmt.Sprintf("%04d", n)})
	}
	removed := s.Nodes().Removed
	if first, last := removed[0], removed[len(removed)-1]; len(removed) != maxRemoved || first != "0001" || last != fmt.Sprintf("%04d", maxRemoved) {
		t.Errorf("got %d from %s to %s, want the latest %d", len(removed), first, last, maxRemoved)
	}
	if err := s.check(); err != nil {
		t.Error(err)
	}
}
