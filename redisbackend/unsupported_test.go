package redisbackend

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testutil/redisd"
	"github.com/semserver/semserver/semaphore"
)

func TestClusterFeaturesAreRejectedAndChangeNothing(t *testing.T) {
	e := open(t, redisd.Run(t).URL())
	one(e, semaphore.Create{Key: "k", Capacity: 1})
	rate := semaphore.NewRate(1, time.Second, 0)
	for feature, request := range map[string]semaphore.Request{
		"GROUP":      semaphore.Acquire{Key: "k", Holder: "h", Permits: 1, Group: "g"},
		"PRIORITY":   semaphore.Acquire{Key: "k", Holder: "h", Permits: 1, Priority: time.Second},
		"GROUPLIMIT": semaphore.Create{Key: "other", Settings: semaphore.Settings{GroupLimit: semaphore.SomeInt(1)}},
		"RATE":       semaphore.Resize{Key: "k", Capacity: 2, Settings: semaphore.Settings{Rate: rate}},
		"SEM.GROUP":  semaphore.SetGroup{Key: "k", Reset: true},
		"SEM.GROUPS": semaphore.Groups{Key: "k", Count: 1},
		"SEM.PAUSE":  semaphore.Pause{Key: "k", Duration: time.Second},
	} {
		replies := e.Do([]semaphore.Request{request, semaphore.Inspect{Key: "k"}})
		if got, want := fmt.Sprint(replies[0].Err), "ERR "+feature+" is only available in cluster mode"; !strings.HasPrefix(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
		if got := replies[1].Value.(*semaphore.Info).Usage; got != (semaphore.Usage{Capacity: 1, Available: 1}) {
			t.Errorf("%s changed the usage to %+v", feature, got)
		}
	}
}
