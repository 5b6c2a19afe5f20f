package check

import (
	"time"

	"github.com/semserver/semserver/tests/faults/internal/history"
)

const second = time.Second

// timeout limits a linearizability check.
const timeout = time.Minute

func testConfig() Config {
	return Config{
		Capacity: map[string]int64{"one": 1, "two": 2},
		Hold:     5 * second, Grace: 5 * second, Slack: second / 2,
	}
}

// at sets the call and return times of o, in milliseconds, and assigns it a client.
func at(from, to int, o history.Op) history.Op {
	o.Call, o.Return = time.Duration(from)*time.Millisecond, time.Duration(to)*time.Millisecond
	o.Client = from
	if o.Key == "" {
		o.Key = "one"
	}
	return o
}

// acquire returns a request for one permit with a two-second lease and a null reply.
func acquire(holder string) history.Op {
	return history.Op{Kind: history.Acquire, Holder: holder, Permits: 1, Lease: 2 * second, Result: history.Result{Outcome: history.Null}}
}

func granted(holder string, token, slot int64) history.Op {
	o := acquire(holder)
	o.Result = history.Result{Outcome: history.Done, Grant: history.Grant{Holder: o.Holder, Token: token, Slots: []int64{slot}, Lease: o.Lease}}
	return o
}

func replayed(holder string, token, slot int64, left time.Duration) history.Op {
	o := granted(holder, token, slot)
	o.Result.Grant.Replayed, o.Result.Grant.Lease = true, left
	return o
}

func withWait(o history.Op, d time.Duration) history.Op { o.Wait = d; return o }

func onKeyTwo(o history.Op) history.Op { o.Key = "two"; return o }

func lost(o history.Op) history.Op {
	o.Result = history.Result{Outcome: history.Unknown, Code: history.Broken}
	return o
}

func shutDown(o history.Op) history.Op {
	o.Result = history.Result{Outcome: history.Unknown, Code: "SHUTDOWN"}
	return o
}

func rejected(o history.Op, code string) history.Op {
	o.Result = history.Result{Outcome: history.Rejected, Code: code}
	return o
}

func number(kind history.Kind, holder string, token, n int64) history.Op {
	return history.Op{Kind: kind, Holder: holder, Token: token, Result: history.Result{Outcome: history.Done, Number: n}}
}

func release(holder string, token, n int64) history.Op {
	return number(history.Release, holder, token, n)
}

func check(holder string, token, n int64) history.Op { return number(history.Check, holder, token, n) }

func renew(holder string, token int64, lease time.Duration) history.Op {
	o := number(history.Renew, holder, token, lease.Milliseconds())
	o.Lease = lease
	return o
}

func queue(holders ...string) history.Op {
	return history.Op{Kind: history.Waiters, Result: history.Result{Outcome: history.Done, Queue: holders}}
}

func counters(inUse int64) history.Op {
	return history.Op{Kind: history.Info, Result: history.Result{Outcome: history.Done, Counters: history.Counters{Capacity: 1, InUse: inUse, Available: 1 - inUse}}}
}

func resize(capacity int64) history.Op {
	return history.Op{Kind: history.Resize, Capacity: capacity, Result: history.Result{Outcome: history.Done}}
}

// capacityIs returns a SEM.INFO of a semaphore without holders.
func capacityIs(capacity int64) history.Op {
	o := counters(0)
	o.Result.Counters = history.Counters{Capacity: capacity, Available: capacity}
	return o
}

// shorter doubles the requested lease, so that the granted one is too short.
func shorter(o history.Op) history.Op { o.Lease *= 2; return o }

// busy returns fast operations that prove the cluster had a leader until the given millisecond.
func busy(key string, until int) []history.Op {
	var ops []history.Op
	for ms := 0; ms < until; ms += 100 {
		o := check("probe", 99, 0)
		o.Key = key
		ops = append(ops, at(ms, ms+1, o))
	}
	return ops
}

func timedOut(holder string) history.Op {
	o := lost(acquire(holder))
	o.Result.Code = history.TimedOut
	return o
}

func recorded(ops []history.Op) history.Log {
	r := history.NewRecorder()
	for _, o := range ops {
		r.Add(o)
	}
	return r.Log()
}
