package main

import (
	"errors"
	"fmt"
	"os"

	"github.com/semserver/semserver/client"
)

// client is what takes permits and keeps them.
func (s *session) client() (*client.Client, error) {
	c, err := client.New(client.Config{
		Addrs: s.servers.Addrs, Username: s.servers.Username, Password: s.servers.Password, TLS: s.servers.TLS,
		Name: "semctl", RetryTimeout: s.servers.Patience, OnOutage: s.tellOutage,
	})
	if err != nil {
		return nil, fail(exitUsage, "%w", err)
	}
	return c, nil
}

// holderOptions say under which id a permit is held: without one, under a fresh one by which people recognise this
// process in a listing.
func holderOptions(id string, fresh, persist bool) ([]client.Option, error) {
	switch {
	case id == "" && persist:
		return nil, fail(exitUsage, "--persist needs --holder: nobody could release what is held under an id that was lost")
	case id == "" && fresh:
		return nil, fail(exitUsage, "--fresh needs --holder: it fences off who held under that id before")
	case fresh:
		return []client.Option{client.Holder(id), client.Takeover()}, nil
	case id != "":
		return []client.Option{client.Holder(id)}, nil
	}
	host, err := os.Hostname()
	if err != nil {
		host = "semctl"
	}
	return []client.Option{client.HolderPrefix(fmt.Sprintf("%s-%d-", host, os.Getpid()))}, nil
}

// checkCapacity refuses to make a semaphore of which nobody gets a permit.
func checkCapacity(asked *int64) error {
	switch {
	case asked == nil || *asked > 0:
		return nil
	case *asked == 0:
		return fail(exitUsage, "--capacity: 0 is a pause, in which nobody gets a permit: semctl create NAME 0 makes a paused semaphore")
	}
	return fail(exitUsage, "--capacity: %d is negative", *asked)
}

// leave tells of a permit and leaves it to whoever is told: until then it is kept. One that nobody can be told of is
// given back, unless its holder had it before.
func leave(p *client.Permit, tell func() error) error {
	err := tell()
	if err != nil && !p.Replayed() {
		_ = p.Release() // where it fails, the permit comes back when its lease ends
	}
	_ = p.Detach() // it may be lost a moment later in any case
	return err
}

// notAcquired gives the errors of an Acquire their exit statuses. Makes says that the semaphore would have been made.
func notAcquired(semaphore string, err error, makes bool) error {
	var refusal *client.Error
	var lost *client.LostError
	name := visible(semaphore)
	switch {
	case errors.Is(err, client.ErrNoPermit):
		return fail(exitNotInTime, "%s: no permit in time", name)
	case errors.Is(err, client.ErrUnavailable):
		return fail(exitUnavailable, "%s: %w", name, err)
	case errors.Is(err, client.ErrQueueFull), errors.As(err, &lost):
		return fail(exitNotInTime, "%s: %w", name, err)
	case errors.Is(err, client.ErrNoSemaphore) && !makes:
		return fail(exitNo, "%s: %w: %s", name, err, howToMake)
	case errors.As(err, &refusal), errors.Is(err, client.ErrRejected):
		return fail(exitNo, "%s: %w", name, err)
	case errors.Is(err, client.ErrInvalid):
		return fail(exitUsage, "%s: %w", name, err)
	}
	return fail(exitFailure, "%s: %w", name, err)
}
