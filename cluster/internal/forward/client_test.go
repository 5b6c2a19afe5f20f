package forward

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/semaphore"
)

// fakeBatches has one batch, which it returns once for each leader.
type fakeBatches struct {
	attached []uint64
	fresh    bool
}

func (b *fakeBatches) Attach(term uint64) { b.attached, b.fresh = append(b.attached, term), true }

func (b *fakeBatches) Take(uint64) ([]byte, time.Duration) {
	if !b.fresh {
		return nil, 0
	}
	b.fresh = false
	return batchFrame(7, 1, inspect())[frameHeader:], 0
}

type fakeResults struct{ answers, ended atomic.Int64 }

func (r *fakeResults) DeliverReplies(fsm.BatchResult) error { r.answers.Add(1); return nil }
func (r *fakeResults) DeliverEvents(events []fsm.Event)     { r.ended.Add(int64(len(events))) }

// A client follows the leader, and sends everything again when the stream was broken.
func TestClientFollowsTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		servers := map[string]*Server{"one": newTestServer(), "two": newTestServer()}
		servers["one"].Begin(1, nil)
		servers["two"].Begin(2, nil)
		var leader atomic.Pointer[string]
		lead := func(node string) { leader.Store(&node) }
		lead("one")
		var conn net.Conn
		batches, results := &fakeBatches{}, &fakeResults{}
		c := NewClient(ClientConfig{
			NodeID: "a", Process: 7, Batches: batches, Results: results, LeaderTimeout: time.Second,
			Leader: func() (id, address string) { return *leader.Load(), *leader.Load() },
			Dial: func(_ context.Context, _, address string) (net.Conn, error) {
				ours, theirs := net.Pipe()
				go servers[address].Serve(theirs, "a")
				conn = ours
				return ours, nil
			},
			Logger: slog.New(slog.DiscardHandler),
		})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			c.Run(ctx)
		}()
		answered := func(s *Server, term uint64) {
			t.Helper()
			time.Sleep(time.Second / 2)
			synctest.Wait()
			if got := firsts(t, take(s)); !slices.Equal(got, []uint64{1}) {
				t.Fatalf("the leader of term %d got batches %v, want 1", term, got)
			}
			s.Publish(fsm.Result{
				Batches: []fsm.BatchResult{{Process: 7, First: 1, Replies: []semaphore.Reply{{}}}},
				Events:  []fsm.Event{{Ticket: semaphore.Ticket{Process: 7, Number: 1}}},
			})
		}
		answered(servers["one"], 1)
		synctest.Wait()
		conn.Close()
		answered(servers["one"], 1)
		synctest.Wait()
		lead("two")
		c.LeaderChanged()
		synctest.Wait()
		if servers["two"].Connected() != 1 {
			t.Error("the client has not connected to the new leader at once")
		}
		answered(servers["two"], 2)
		synctest.Wait()
		if !c.Connected() || !slices.Equal(batches.attached, []uint64{1, 1, 2}) {
			t.Errorf("connected: %t, to leaders of terms %v, want 1, 1 and 2", c.Connected(), batches.attached)
		}
		if results.answers.Load() != 3 || results.ended.Load() != 3 {
			t.Errorf("got %d answers and %d ends of waits, want 3 of each", results.answers.Load(), results.ended.Load())
		}
		c.Leave()
		synctest.Wait()
		if got := take(servers["two"]).changes; !slices.Contains(got, SessionChange{Node: "a", Process: 7}) {
			t.Errorf("got %v, want the process to be disconnected when it leaves", got)
		}
		cancel()
		<-done
	})
}
