package settings

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/internal/semfile"
)

const (
	// maxConnections is how many connections read groups. A server runs the listings of one connection one after
	// another, each with a round trip to the quorum. Those of several connections share that round trip.
	maxConnections = 32
	// listingsPerConnection is the amount of work that justifies another connection.
	listingsPerConnection = 100
	// concurrentInfos is how many SEM.INFO commands are pipelined.
	concurrentInfos = 256
)

// Server reads and changes the settings in a deployment.
type Server struct {
	client *client.Client
	config client.Config // for further connections
}

// NewServer returns a Server that uses c, and opens further connections with config if there is much to read.
func NewServer(c *client.Client, config client.Config) *Server {
	config.OnOutage = nil // c reports it
	return &Server{client: c, config: config}
}

// Semaphore is a semaphore as the server has it. Its settings that are off are unset. Its groups are sorted by name, and
// are only those with an override.
type Semaphore struct {
	semfile.Entry
	Taken       int64 // permits that are held or in quarantine
	Paused      bool
	FromClients bool // no operator has set the capacity

	hasGroups bool // SEM.GROUPS has rows, which need not be overrides
}

func newSemaphore(info client.Info) *Semaphore {
	return &Semaphore{
		Entry:       entryOf(info),
		FromClients: info.CapacitySource == client.CapacityFromClients,
		Taken:       info.InUse + info.Quarantined,
		Paused:      info.Paused > 0,
		hasGroups:   info.Groups > 0,
	}
}

// List returns the semaphores that match a glob, sorted by name. It is not a snapshot.
func (s *Server) List(ctx context.Context, pattern string) ([]*Semaphore, error) {
	byName := map[string]*Semaphore{} // a scan can repeat a semaphore that is deleted and created again
	for info, err := range s.client.Semaphores(ctx, pattern) {
		if err != nil {
			return nil, fmt.Errorf("list the semaphores: %w", err)
		}
		byName[info.Name] = newSemaphore(info)
	}

	list := slices.SortedFunc(maps.Values(byName), func(a, b *Semaphore) int { return strings.Compare(a.Name, b.Name) })
	if err := s.readGroups(ctx, list); err != nil {
		return nil, err
	}
	return list, nil
}

// Unlisted returns the sorted names of the semaphores that match a glob and that an operator has set, but that no entry has.
//
// SEM.INFO does not tell an operator's capacity from a template's. A template's semaphore normally has an idle time, and loses
// it when an operator changes it. So Unlisted only counts the ones with an idle time, in temporary.
func (s *Server) Unlisted(ctx context.Context, pattern string, entries []semfile.Entry) (names []string, temporary int, err error) {
	seen := map[string]bool{}
	for _, e := range entries {
		seen[e.Name] = true
	}

	for info, err := range s.client.Semaphores(ctx, pattern) {
		if err != nil {
			return nil, 0, fmt.Errorf("list the semaphores: %w", err)
		}
		if seen[info.Name] {
			continue
		}
		seen[info.Name] = true // a scan can repeat a semaphore

		switch {
		case info.Settings.Idle == nil:
			names = append(names, info.Name)
		case info.CapacitySource == client.CapacityFromOperator:
			temporary++
		}
	}
	slices.Sort(names)
	return names, temporary, nil
}

// read returns the semaphore for each entry, or nil if it does not exist.
func (s *Server) read(ctx context.Context, entries []semfile.Entry) ([]*Semaphore, error) {
	list := make([]*Semaphore, len(entries))
	err := inParallel(ctx, concurrentInfos, len(entries), func(ctx context.Context, _, i int) error {
		info, err := s.client.Info(ctx, entries[i].Name)
		if errors.Is(err, client.ErrNoSemaphore) {
			return nil
		}
		if err != nil {
			return blame(entries[i].Position, entries[i].Name, err)
		}
		list[i] = newSemaphore(info)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return list, s.readGroups(ctx, list)
}

// readGroups adds the overrides to the semaphores of a list that are not nil.
func (s *Server) readGroups(ctx context.Context, list []*Semaphore) error {
	list = slices.DeleteFunc(slices.Clone(list), func(sem *Semaphore) bool { return sem == nil || !sem.hasGroups })

	clients := []*client.Client{s.client}
	for len(clients) < min(maxConnections, len(list)/listingsPerConnection) {
		c, err := client.New(s.config)
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		clients = append(clients, c)
	}

	return inParallel(ctx, len(clients), len(list), func(ctx context.Context, worker, i int) error {
		return list[i].readOverrides(ctx, clients[worker])
	})
}

func (sem *Semaphore) readOverrides(ctx context.Context, c *client.Client) error {
	byName := map[string]semfile.Group{}
	for info, err := range c.Groups(ctx, sem.Name) {
		if errors.Is(err, client.ErrNoSemaphore) {
			break // it was deleted a moment ago, and its overrides with it
		}
		if err != nil {
			return fmt.Errorf("list the groups of %q: %w", sem.Name, err)
		}
		if g := groupOf(info); len(g.Values()) > 0 {
			byName[g.Name] = g
		}
	}

	sem.Groups = slices.SortedFunc(maps.Values(byName), func(a, b semfile.Group) int { return strings.Compare(a.Name, b.Name) })
	return nil
}

// inParallel divides the tasks 0 to n-1 among some goroutines. It stops at the first error.
func inParallel(ctx context.Context, workers, n int, task func(ctx context.Context, worker, i int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	for worker := range min(workers, n) {
		group.Go(func() error {
			for i := worker; i < n; i += workers {
				if err := task(ctx, worker, i); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return group.Wait()
}
