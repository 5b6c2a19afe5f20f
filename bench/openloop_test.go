package main

import (
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/resp"
)

// fakeServer accepts a load generator's setup, and answers its acquires and releases with a function.
type fakeServer struct{ net.Listener }

func (s fakeServer) address() string { return s.Addr().String() }
func (s fakeServer) pid() int        { return 0 }
func (s fakeServer) isRedis() bool   { return false }

func startFakeServer(t *testing.T, answer func() string) fakeServer {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	t.Cleanup(func() { listener.Close() })

	serve := func(conn *resp.Conn) {
		defer conn.Close()
		for {
			command, err := conn.Receive()
			if err != nil {
				return
			}
			reply := "+OK"
			name := command.([]any)[0]
			if name == "SEM.ACQUIRE" || name == "SEM.RELEASE" {
				reply = answer()
			}
			if _, err := io.WriteString(conn, reply+"\r\n"); err != nil {
				return
			}
		}
	}
	serving.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			serving.Go(func() { serve(resp.NewConn(conn)) })
		}
	})
	return fakeServer{listener}
}

func TestOpenLoopChargesAStallToEveryRequest(t *testing.T) {
	// The server answers nothing until it has all requests. A generator that waits for a reply would never finish.
	const requests, rate = 200, 1000
	var received atomic.Int64
	stallEnds := make(chan struct{})
	s := startFakeServer(t, func() string {
		if received.Add(1) == requests {
			close(stallEnds)
		}
		<-stallEnds
		return ":1"
	})

	got, err := openLoop(t.Context(), s, rate, 0, requests*time.Second/rate)
	if err != nil {
		t.Fatal(err)
	}

	// The median request was due 100 ms before the last one, with a standard deviation of 10 ms.
	if ms := percentile(got.latencies, 50); len(got.latencies) != requests || ms < 40 {
		t.Errorf("got %d latencies with a median of %.1f ms, want %d with at least 40 ms", len(got.latencies), ms, requests)
	}
}

func TestOpenLoopDoesNotTimeRefusals(t *testing.T) {
	for _, refusal := range []string{"-OOM full", "$-1", ":0"} {
		s := startFakeServer(t, func() string { return refusal })
		_, err := openLoop(t.Context(), s, 1000, 0, time.Minute)
		if err == nil || !strings.Contains(err.Error(), "want a grant") {
			t.Errorf("%s: got %v, want an error about the reply", refusal, err)
		}
	}
}

func TestPoissonScheduleHasTheRateAndItsBursts(t *testing.T) {
	const rate, count = 1000, 100_000
	schedule := poissonSchedule(rate, count)
	if last := schedule[count-1].Seconds(); last < 97 || last > 103 {
		t.Errorf("the last request is due after %.1f s, want about 100 s", last)
	}

	// Of exponentially distributed gaps, 9.5 % are shorter than a tenth of the mean.
	short := 0
	for i := 1; i < count; i++ {
		if schedule[i]-schedule[i-1] < time.Second/rate/10 {
			short++
		}
	}
	if short < 8500 || short > 10_500 {
		t.Errorf("got %d short gaps, want about 9,500", short)
	}
}
