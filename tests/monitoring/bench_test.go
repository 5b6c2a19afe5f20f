package monitoring

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/testserver"
)

const semaphores = 1000

// BenchmarkScrape measures a scrape of 1,000 held semaphores, and how one scrape per second affects acquires.
// Run it with a count, such as -benchtime 20x, because each scrape takes a second.
func BenchmarkScrape(b *testing.B) {
	for mode, n := range map[string]*testserver.Node{
		"cluster": testserver.Start(b), "redis": testserver.StartRedisMode(b, redisd.Run(b).URL()),
	} {
		c := n.Dial()
		for i := range semaphores {
			do(b, c, "SEM.ACQUIRE", fmt.Sprint("customer:", i), "CAPACITY", 2, "HOLDER", "first", "PERSIST")
		}
		b.Run(mode+"/scrape", func(b *testing.B) {
			for b.Loop() {
				b.StopTimer()
				time.Sleep(time.Second) // the server pauses between two reads
				b.StartTimer()
				scrape(b, n)
			}
		})
		b.Run(mode+"/acquire", func(b *testing.B) { measureAcquires(b, n) })
		b.Run(mode+"/acquire-while-scraped", func(b *testing.B) {
			ctx, cancel := context.WithCancel(b.Context())
			var wg sync.WaitGroup
			defer wg.Wait()
			defer cancel()
			wg.Go(func() {
				for tick := time.Tick(time.Second); ctx.Err() == nil; <-tick {
					scrape(b, n)
				}
			})
			measureAcquires(b, n)
		})
	}
}

func scrape(b *testing.B, n *testserver.Node) {
	b.Helper()
	body, err := get("http://" + n.HTTP + "/metrics")
	if got := bytes.Count(body, []byte("_capacity{")); got != semaphores {
		b.Errorf("scraped %d semaphores: %v", got, err)
	}
}

func measureAcquires(b *testing.B, n *testserver.Node) {
	b.Helper()
	c := n.Dial()
	var took []time.Duration
	for b.Loop() {
		start := time.Now()
		do(b, c, "SEM.ACQUIRE", "customer:0", "HOLDER", "h")
		took = append(took, time.Since(start))
		do(b, c, "SEM.RELEASE", "customer:0", "h")
	}
	slices.Sort(took)
	b.ReportMetric(float64(took[len(took)/2]), "p50-ns")
	b.ReportMetric(float64(took[len(took)*99/100]), "p99-ns")
}
