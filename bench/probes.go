package main

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
)

// probes are clients that acquire and release, one request at a time, and time every request.
type probes struct {
	key  string
	stop chan struct{}
	wg   sync.WaitGroup

	mu      sync.Mutex
	samples []sample
	errs    []error
}

// sample is one request.
type sample struct {
	began time.Time
	took  time.Duration
}

// startProbes starts count clients on an existing semaphore, spread over addrs. It returns when each has connected or
// failed. Call end to stop them.
func startProbes(key string, count int, addrs ...string) *probes {
	p := &probes{key: key, stop: make(chan struct{})}
	var connecting sync.WaitGroup
	connecting.Add(count)
	defer connecting.Wait()

	for i := range count {
		p.wg.Go(func() {
			samples, err := p.probe(addrs[i%len(addrs)], fmt.Sprint("probe", i), connecting.Done)
			p.mu.Lock()
			defer p.mu.Unlock()
			p.samples = append(p.samples, samples...)
			p.errs = append(p.errs, err)
		})
	}
	return p
}

func (p *probes) probe(addr, holder string, dialed func()) ([]sample, error) {
	conn, err := resptest.Dial(addr)
	dialed()
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	var samples []sample
	for {
		select {
		case <-p.stop:
			return samples, nil
		default:
		}
		began := time.Now()
		if err := expectGrant(conn.Do("SEM.ACQUIRE", p.key, "HOLDER", holder)); err != nil {
			return nil, err
		}
		samples = append(samples, sample{began, time.Since(began)})

		began = time.Now()
		if err := expectReleased(conn.Do("SEM.RELEASE", p.key, holder)); err != nil {
			return nil, err
		}
		samples = append(samples, sample{began, time.Since(began)})
	}
}

// end stops the clients and returns their samples.
func (p *probes) end() ([]sample, error) {
	close(p.stop)
	p.wg.Wait()
	return p.samples, errors.Join(p.errs...)
}

// latency summarizes latencies in milliseconds.
type latency struct{ p99, worst float64 }

func (l latency) String() string { return fmt.Sprintf("p99 %.1f ms, worst %.1f ms", l.p99, l.worst) }

// latencyDuring summarizes the samples that overlap the interval between from and to.
func latencyDuring(samples []sample, from, to time.Time) (latency, error) {
	var times []time.Duration
	for _, s := range samples {
		if s.began.Before(to) && s.began.Add(s.took).After(from) {
			times = append(times, s.took)
		}
	}
	if len(times) == 0 {
		return latency{}, errors.New("no samples in the measurement window")
	}
	return latency{p99: percentile(times, 99), worst: milliseconds(slices.Max(times))}, nil
}
