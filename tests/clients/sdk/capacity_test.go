//go:build sdk

package sdk

import (
	"testing"

	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestOverruledCapacityWarnsOnce(t *testing.T) {
	run(t, bothBackends, func(f *fixture) {
		c := f.client()
		name := "overruled-" + c.id // unique in the log of the shared driver
		f.setCapacity(name+"-same", 2)
		f.setCapacity(name+"-other", 3)
		f.setCapacity(name+"-last", 4)

		c.hold(name+"-same", "capacity=2").finish()
		c.hold(name+"-other", "capacity=2").finish()
		c.hold(name+"-other", "capacity=2").finish()
		c.hold(name+"-last", "capacity=2", "permits=2").finish()

		log := &f.driver.stderr
		testutil.Until(f, "the library warns", func() bool { return log.Count(name+"-other") > 0 && log.Count(name+"-last") > 0 })
		if got := log.Count(name + "-"); got != 2 {
			f.Errorf("got %d warnings, want 2", got)
		}
	})
}

func TestCapacityChangesInTheCodeAndBack(t *testing.T) {
	run(t, allHealthyModes, func(f *fixture) {
		c := f.client()
		wantLimit := func(name, capacity string, limit int) {
			f.Helper()
			var holders []*task
			for range limit {
				holders = append(holders, c.hold(name, capacity, "wait=0"))
			}
			c.start(name, capacity, "wait=0").wantRejected().want("NoPermit")
			f.finishAll(holders)
		}

		wantLimit("old", "capacity=2", 2)

		wantLimit("old", "capacity=5", 5)
		wantLimit("new", "capacity=5", 5)

		wantLimit("old", "capacity=2", 2)
		wantLimit("new", "capacity=2", 2)
	})
}
