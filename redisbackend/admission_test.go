package redisbackend

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

// roundTrip executes calls together, as package conn does.
func roundTrip(ctx context.Context, r *redis.Client, calls []conn.Call) {
	var commands [][]any
	for _, call := range calls {
		commands = append(commands, call.Args(time.Now().Add(time.Hour).UnixMilli(), &conn.Watermark{Key: "watermark"}))
	}
	for i, call := range calls {
		call.Done(r.Do(ctx, commands[i]...).StringSlice())
	}
}

func TestRoundTripCreatesOnlyAFewLargeSemaphores(t *testing.T) {
	const semaphores = 20
	r := redis.NewClient(&redis.Options{Addr: redisd.Run(t).Addr, ReadTimeout: -1})
	defer r.Close()
	p := timedOutWorker(0).pool
	loadLibrary(t, r, p)
	var submitted []conn.Call
	p.submit = func(calls ...conn.Call) { submitted = append(submitted, calls...) }
	for i := range semaphores {
		w := newWorker(p, fmt.Sprint(i))
		w.mu.Lock()
		w.add(internalOp(semaphore.Create{Capacity: script.MaxCapacity / 10}), time.Now())
		w.unlockAndSubmit()
	}

	var created int64
	for len(submitted) > 0 {
		calls := submitted
		submitted = nil
		roundTrip(t.Context(), r, calls)

		total := r.ZCard(t.Context(), p.caller.Layout.Registries()[0]).Val()
		if got := total - created; got != maxAdmitted {
			t.Fatalf("a round trip has created %d semaphores, want %d", got, maxAdmitted)
		}
		created = total
	}
	if created != semaphores || p.admissions.taken != 0 {
		t.Errorf("got %d semaphores and %d admissions taken, want %d and 0", created, p.admissions.taken, semaphores)
	}
}

func TestFailingWorkerKeepsNoAdmission(t *testing.T) {
	w := timedOutWorker(0)
	w.pool.submit = func(...conn.Call) {}
	for _, failsFirst := range []bool{false, true} {
		w.pool.admissions.taken = maxAdmitted
		w.requestAdmission()
		w.Args(0, new(conn.Watermark))
		if failsFirst {
			w.Done(nil, io.EOF)
			w.pool.admissions.release()
		} else {
			w.pool.admissions.release()
			w.Done(nil, io.EOF)
		}
		if w.admission != notAdmitted || w.pool.admissions.taken != maxAdmitted-1 {
			t.Errorf("failsFirst=%v: the worker is still admitted", failsFirst)
		}
	}
}

func TestCallWithLongTextsHasFewerOps(t *testing.T) {
	w := timedOutWorker(0)
	for range script.MaxOps {
		w.add(internalOp(semaphore.Renew{Holder: strings.Repeat("h", semaphore.MaxName)}), time.Now())
	}
	w.Args(0, new(conn.Watermark))
	if got, want := len(w.inFlight), script.MaxTextBytes/semaphore.MaxName; got != want {
		t.Errorf("got %d ops, want %d", got, want)
	}
}

func TestRenewalPassesADeferredRequest(t *testing.T) {
	w := timedOutWorker(0)
	large := &op{Op: script.Op{Request: semaphore.Acquire{Holder: "large", Permits: script.MaxPermits}}}
	w.pool.admissions.taken = maxAdmitted
	w.add(large, time.Now())
	w.Args(0, new(conn.Watermark))
	w.handleReply(&script.Reply{Unfinished: true, NextCall: -1})
	if w.claimCall() {
		t.Fatal("the worker calls again without admission")
	}

	renew := &op{Op: script.Op{Request: semaphore.Renew{Holder: "h"}}, leadingUrgent: true}
	w.add(renew, time.Now())
	if !w.claimCall() {
		t.Fatal("the renewal waits for admission")
	}
	w.Args(0, new(conn.Watermark))
	if !slices.Equal(w.inFlight, []*op{renew, large}) {
		t.Error("the renewal is not the first op of the call")
	}
}

// deferAll lets Redis answer the worker's next call without executing an op.
func deferAll(w *worker) {
	w.Args(0, new(conn.Watermark))
	w.handleReply(&script.Reply{Unfinished: true, NextCall: -1})
}

func TestLargeRenewalsAndOtherLargeRequestsAlternate(t *testing.T) {
	p := timedOutWorker(0).pool
	p.admissions.taken = maxAdmitted
	var inLine []*worker
	for i := range 5 {
		w := newWorker(p, fmt.Sprint(i))
		w.add(&op{Op: script.Op{Request: semaphore.Acquire{Permits: script.MaxPermits}}}, time.Now())
		deferAll(w)
		inLine = append(inLine, w)
	}
	for _, w := range inLine[3:] {
		w.add(&op{Op: script.Op{Request: semaphore.Renew{Holder: "h"}}, leadingUrgent: true}, time.Now())
		deferAll(w)
	}

	var got []string
	for next := p.admissions.nextOrFree(); next != nil; next = p.admissions.nextOrFree() {
		got = append(got, next.name)
	}
	if want := []string{"3", "0", "4", "1", "2"}; !slices.Equal(got, want) {
		t.Errorf("the admissions went to %v, want %v", got, want)
	}
}

func TestAdmissionSurvivesTheRetryForAFullRedis(t *testing.T) {
	w := timedOutWorker(0)
	w.pool.submit = func(...conn.Call) {}
	w.add(&op{Op: script.Op{Request: semaphore.Release{Holder: "large"}}}, time.Now())
	w.Args(0, new(conn.Watermark))
	w.pool.admissions.taken = maxAdmitted
	newWorker(w.pool, "other").requestAdmission()

	w.Done(nil, &conn.RejectedError{Reply: "OOM command not allowed"})
	w.Args(0, new(conn.Watermark))
	if !w.call.OutOfMemory || !w.call.Admitted {
		t.Errorf("the retry has OutOfMemory=%v and Admitted=%v, want both", w.call.OutOfMemory, w.call.Admitted)
	}
}

// The libraries fail open on CLUSTERDOWN, so a greedy client must not be able to cause it.
func TestRequestThatIsNotAdmittedIsNotAnOutage(t *testing.T) {
	w := timedOutWorker(0)
	w.pool.submit = func(...conn.Call) {}
	var reply semaphore.Reply
	o := &op{Op: script.Op{Request: semaphore.Create{Capacity: script.MaxCapacity}}, reply: &reply, batch: new(sync.WaitGroup)}
	o.batch.Add(1)
	w.add(o, time.Now())
	w.stalled = true

	w.enforceDeadlines(o, o.deadline.Add(time.Second))

	wantCode(t, reply, semaphore.CodeBusy)
}
