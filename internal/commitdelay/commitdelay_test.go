package commitdelay

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// delayedBy returns a delay that begins after a batch has answered some clients while others have queued.
func delayedBy(answered, queued int) (d *Delay, now time.Duration) {
	d = &Delay{commitTime: Max}
	now = time.Second
	d.Answered(answered, queued, now)
	return d, now
}

func TestBatchWaitsForClientsThatWereJustAnswered(t *testing.T) {
	d, now := delayedBy(8, 8)
	for queued := range 17 {
		if got, want := d.Remaining(queued, now) > 0, queued < 14; got != want {
			t.Errorf("with %d of 16 clients queued, it waits: %t, want %t", queued, got, want)
		}
	}
	if got := d.Remaining(8, now+Max); got != 0 {
		t.Errorf("it waits for another %v after the longest delay", got)
	}
}

func TestSingleClientDoesNotWait(t *testing.T) {
	d, now := delayedBy(1, 0)
	if got := d.Remaining(1, now); got != 0 {
		t.Errorf("its request waits for %v", got)
	}
}

// If no more requests arrive, fewer and fewer batches are delayed.
func TestUselessDelaysBecomeRare(t *testing.T) {
	d, now := delayedBy(8, 8)
	var delayed []int
	for i := range 1000 {
		if wait := d.Remaining(8, now); wait > 0 {
			delayed = append(delayed, i)
			now += wait
		}
		d.Sent(8, now)
		now += Max
		d.Answered(8, 8, now)
	}
	if want := []int{0, 2, 5, 10, 19, 36, 69, 134, 263, 392, 521, 650, 779, 908}; !slices.Equal(delayed, want) {
		t.Errorf("batches %v were delayed, want %v", delayed, want)
	}
}

// load describes the clients of a simulation.
type load struct {
	perCommit float64 // the number of independent requests that arrive during one commit
	clients   int     // the number of clients that send again when they are answered
}

// simulate returns the median latency in commits, and the mean size of a batch. Commits take about the given time.
func simulate(l load, commit time.Duration, delayed bool) (latency, batchSize float64) {
	const requests = 20_000
	const betweenClients = 20 * time.Microsecond
	random := rand.New(rand.NewPCG(1, 2))
	exponential := func(mean float64) time.Duration { return time.Duration(mean * random.ExpFloat64()) }

	arrivals := make([]time.Duration, l.clients) // of the requests that were not sent yet, in order
	var last time.Duration                       // the latest arrival
	for l.perCommit > 0 && len(arrivals) < 2*requests {
		last += exponential(float64(commit) / l.perCommit)
		arrivals = append(arrivals, last)
	}

	var now time.Duration
	queued := func() int {
		n, _ := slices.BinarySearch(arrivals, now+1)
		return n
	}

	var d Delay
	var latencies []time.Duration
	batches := 0
	for len(latencies) < requests {
		now = max(now, arrivals[0])
		for delayed && d.Remaining(queued(), now) > 0 {
			wakeUp := now + max(d.Remaining(queued(), now), time.Millisecond) // Go's timers are no finer
			if next := queued(); next < len(arrivals) {
				wakeUp = min(wakeUp, arrivals[next])
			}
			now = wakeUp
		}

		size := queued()
		d.Sent(size, now)
		batches++
		now += commit*7/10 + exponential(float64(commit)*3/10)
		for _, arrival := range arrivals[:size] {
			latencies = append(latencies, now-arrival)
		}
		arrivals = arrivals[size:]
		d.Answered(size, queued(), now)

		for range min(size, l.clients) {
			last = max(last, now) + exponential(float64(betweenClients))
			arrivals = append(arrivals, last)
		}
	}

	slices.Sort(latencies)
	return float64(latencies[len(latencies)/2]) / float64(commit), float64(len(latencies)) / float64(batches)
}

func TestIndependentRequestsAreNotSlowedDown(t *testing.T) {
	for _, commit := range []time.Duration{100 * time.Microsecond, 400 * time.Microsecond, 3 * time.Millisecond} {
		for _, perCommit := range []float64{0.4, 1, 2, 4, 10} {
			with, _ := simulate(load{perCommit: perCommit}, commit, true)
			without, _ := simulate(load{perCommit: perCommit}, commit, false)
			if with > 1.05*without {
				t.Errorf("%v requests per commit of %v: the median latency is %.2f commits, and %.2f without a delay",
					perCommit, commit, with, without)
			}
		}
	}
}

func TestClientsThatComeBackShareOneBatch(t *testing.T) {
	for _, commit := range []time.Duration{400 * time.Microsecond, 3 * time.Millisecond} {
		if _, size := simulate(load{clients: 16}, commit, true); size < 13 {
			t.Errorf("with commits of %v, a batch has %.1f of 16 clients, want about 14", commit, size)
		}
	}
}
