// Package export shows how to test Go code against a real server, which runs in memory until the test ends. Options such as
// semservertest.DefaultLease(time.Second) change its settings. To force a refusal, give the semaphore no permits.
package export

import (
	"errors"
	"testing"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/semservertest"
)

func TestRefusal(t *testing.T) {
	c, err := client.New(client.Config{Addrs: []string{semservertest.Start(t)}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.Create(t.Context(), "exports", 0, client.CreateOptions{}); err != nil {
		t.Fatal(err)
	}

	_, err = c.Acquire(t.Context(), "exports", client.Wait(0)) // your code
	if !errors.Is(err, client.ErrNoPermit) {
		t.Errorf("got %v, want ErrNoPermit", err)
	}
}
