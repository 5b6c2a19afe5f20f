package script

import "testing"

func TestLayout(t *testing.T) {
	for _, tt := range []struct {
		prefix  string
		cluster bool
		want    string // empty: an error
	}{
		{"sem:", false, "sem:api:permits"},
		{"sem:", true, "sem:{api}:permits"},
		{"{app}:", true, "{app}:api:permits"},
		{"{}", true, ""},
		{"a{", true, ""},
	} {
		got := ""
		if l, err := NewLayout(tt.prefix, tt.cluster); err == nil {
			got = l.Permits("api")
		}
		if got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}

func TestEverySlotHasAWatermark(t *testing.T) {
	l, _ := NewLayout("sem:", true)
	slots := map[int]bool{}
	for key := range l.Watermarks("server") {
		slots[hashSlot(key)] = true
	}
	if len(slots) != hashSlots {
		t.Errorf("got watermarks in %d slots, want %d", len(slots), hashSlots)
	}
}

func TestHashSlot(t *testing.T) {
	for key, want := range map[string]int{"": 0, "123456789": 12739, "{foo}bar": 12182, "foo{}{bar}": 8363, "foo{{bar}}zap": 4015} {
		if got := hashSlot(key); got != want {
			t.Errorf("hashSlot(%q) = %d, want %d", key, got, want)
		}
	}
}

func TestKeysAreDistinctAndShareASlot(t *testing.T) {
	for _, prefix := range []string{"sem:", "", "}{x}:"} {
		l, _ := NewLayout(prefix, true)
		seen := map[string]bool{}
		for _, name := range []string{"a", "}", "\x00}", "\x00\x00}", "{", "{}", "a}b", "a}:permits"} {
			permits := l.Permits(name)
			if seen[permits] {
				t.Errorf("%q is the key of two semaphores", permits)
			}
			seen[permits] = true
			for _, key := range l.keys(name, "server") {
				if hashSlot(key) != hashSlot(permits) {
					t.Errorf("%q and %q are in different slots", key, permits)
				}
			}
		}
	}
}
