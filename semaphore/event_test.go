package semaphore

import "testing"

func TestClientIsRecognizedByNameAndHost(t *testing.T) {
	for _, c := range []struct {
		name, address, label string
		want                 bool
	}{
		{"", "10.0.0.1:1", "10.0.0.1:2", true},
		{"app", "[::1]:1", "app [::1]:2", true},
		{"", "unix", "unix", true},
		{"", "10.0.0.1:1", "10.0.0.11:1", false},
		{"", "10.0.0.1:1", "app 10.0.0.1:1", false},
		{"app", "10.0.0.1:1", "app2 10.0.0.1:1", false},
		{"", "10.0.0.1:1", "nightly backup", false},
	} {
		if got := (Client{Name: c.name, Address: c.address}).MatchesLabel(c.label); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
