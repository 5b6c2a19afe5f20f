package client

import (
	"fmt"
	"testing"
	"time"
)

func TestHoldersPaginates(t *testing.T) {
	f := setup(t)
	f.direct.Resize(t.Context(), "s", pageSize+1, Settings{})
	want := map[string]HolderInfo{}
	for range pageSize + 1 {
		p := acquire(t, f.direct, Lease(Forever), Label("x"))
		want[p.Holder()] = HolderInfo{Holder: p.Holder(), Token: p.Token(), Slot: p.Slot(), Permits: 1, Remaining: Forever, Label: "x", Cost: 1}
	}
	for h, err := range f.direct.Holders(t.Context(), "s") {
		wantErr(t, err, nil)
		h.Held = 0
		wantEqual(t, "holder", h, want[h.Holder])
		delete(want, h.Holder)
	}
	wantEqual(t, "missing holders", len(want), 0)
}

func TestSemaphoresSkipsDeleted(t *testing.T) {
	s := scripted(t, "*2\r\n+0\r\n*2\r\n+a\r\n+b\r\n", "-NOSEM x\r\n", "*2\r\n+name\r\n+b\r\n")
	var names []string
	for info, err := range connect(t, s.Addr()).Semaphores(t.Context(), "*") {
		wantErr(t, err, nil)
		names = append(names, info.Name)
	}
	wantEqual(t, "names", fmt.Sprint(names), "[b]")
}

func TestInfo(t *testing.T) {
	f := setup(t)
	f.direct.Resize(t.Context(), "s", 3, Settings{MaxLease: new(time.Hour), Rate: &Rate{Amount: 5, Period: time.Minute}})
	acquire(t, f.direct).Release()

	info, err := f.direct.Info(t.Context(), "s")

	wantErr(t, err, nil)
	wantEqual(t, "Usage", info.Usage, Usage{Capacity: 3, Available: 3})
	wantEqual(t, "NextExpiry", info.NextExpiry, Forever)
	wantEqual(t, "Releases", info.Counters.Releases, 1)
	wantEqual(t, "MaxLease", *info.Settings.MaxLease, time.Hour)
	wantEqual(t, "Rate", *info.Settings.Rate, Rate{Amount: 5, Period: time.Minute, Burst: 1})
	wantEqual(t, "Lease", info.Settings.Lease, nil)
}
