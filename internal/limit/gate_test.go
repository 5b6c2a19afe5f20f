package limit

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestFloodDelaysOthersByOneWidth(t *testing.T) {
	for name, other := range map[string]Client{"another address": {"flood", "b"}, "another user": {"other", "a"}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				gate := NewGate(4000)
				work := func(client Client) {
					leave, _ := gate.Enter(t.Context(), client, 1000)
					time.Sleep(time.Second)
					leave()
				}
				var flood sync.WaitGroup
				for range 100 {
					flood.Go(func() { work(Client{"flood", "a"}) })
				}
				synctest.Wait()

				began := time.Now()
				work(other)

				if took := time.Since(began); took != 2*time.Second {
					t.Errorf("took %v, want one second of waiting and one of work", took)
				}
				flood.Wait()
			})
		})
	}
}

func TestWorkThatDoesNotEnterLeavesNothingBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := NewGate(3)
		leave, _ := gate.TryEnter(Client{User: "first"}, 2)
		second := Client{User: "second"}

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, ok := gate.Enter(ctx, second, 2); ok {
			t.Error("Enter has exceeded the width")
		}
		if _, ok := gate.TryEnter(second, 2); ok {
			t.Error("TryEnter has exceeded the width")
		}

		leave()
		if len(gate.queues) > 0 {
			t.Errorf("an empty gate has %d queues", len(gate.queues))
		}
	})
}
