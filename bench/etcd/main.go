// Command etcd measures lock/unlock pairs per second on the leader of an etcd cluster, with one lock per worker. It is
// a separate module so that semserver does not depend on etcd. The module also pins the version of the server.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

type options struct {
	endpoints   string
	workers     int
	connections int
	warmup      time.Duration
	duration    time.Duration
}

func main() {
	var o options
	flag.StringVar(&o.endpoints, "endpoints", "127.0.0.1:2379", "comma-separated node `addresses`")
	flag.IntVar(&o.workers, "workers", 50, "`number` of workers")
	flag.IntVar(&o.connections, "connections", 1, "`number` of connections that the workers share")
	flag.DurationVar(&o.warmup, "warmup", time.Second, "`time` before measuring starts")
	flag.DurationVar(&o.duration, "for", 5*time.Second, "measurement `time`")
	flag.Parse()

	rate, err := run(o)
	if err != nil {
		fmt.Fprintln(os.Stderr, "etcd:", err)
		os.Exit(1)
	}
	fmt.Println(rate)
}

func run(o options) (float64, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute+o.warmup+o.duration)
	defer cancel()
	leader, err := findLeader(ctx, strings.Split(o.endpoints, ","))
	if err != nil {
		return 0, err
	}

	sessions := make([]*concurrency.Session, o.connections)
	for i := range sessions {
		client, err := etcd.NewFromURL(leader)
		if err != nil {
			return 0, fmt.Errorf("connect: %w", err)
		}
		defer client.Close()
		sessions[i], err = concurrency.NewSession(client, concurrency.WithContext(ctx))
		if err != nil {
			return 0, fmt.Errorf("create session: %w", err)
		}
	}

	locks := make([]*concurrency.Mutex, o.workers)
	for i := range locks {
		locks[i] = concurrency.NewMutex(sessions[i%len(sessions)], fmt.Sprintf("/bench/%d", i))
	}
	return measure(ctx, locks, o)
}

func findLeader(ctx context.Context, endpoints []string) (string, error) {
	client, err := etcd.NewFromURLs(endpoints)
	if err != nil {
		return "", fmt.Errorf("connect: %w", err)
	}
	defer client.Close()

	for _, endpoint := range endpoints {
		status, err := client.Status(ctx, endpoint)
		if err != nil {
			return "", fmt.Errorf("find the leader: %w", err)
		}
		if status.Leader == status.Header.MemberId {
			return endpoint, nil
		}
	}
	return "", errors.New("no node is the leader")
}

// measure returns lock and unlock pairs per second.
func measure(ctx context.Context, locks []*concurrency.Mutex, o options) (float64, error) {
	var pairs atomic.Int64
	var stopping atomic.Bool
	var workers sync.WaitGroup
	errs := make([]error, len(locks))
	for i, lock := range locks {
		workers.Go(func() {
			for errs[i] == nil && !stopping.Load() {
				errs[i] = pair(ctx, lock)
				pairs.Add(1)
			}
		})
	}

	time.Sleep(o.warmup)
	before := pairs.Load()
	began := time.Now()
	time.Sleep(o.duration)
	rate := float64(pairs.Load()-before) / time.Since(began).Seconds()

	stopping.Store(true)
	workers.Wait()
	return rate, errors.Join(errs...)
}

func pair(ctx context.Context, lock *concurrency.Mutex) error {
	if err := lock.Lock(ctx); err != nil {
		return fmt.Errorf("lock: %w", err)
	}
	if err := lock.Unlock(ctx); err != nil {
		return fmt.Errorf("unlock: %w", err)
	}
	return nil
}
