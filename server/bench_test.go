//go:build unix

package server_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/server"
)

// BenchmarkQueue queues no-op runs from 16 goroutines, and waits for their handlers. Caller, server and actor share
// a process, so one profile shows all that a run costs.
func BenchmarkQueue(b *testing.B) {
	for _, limit := range []int{2, 100} {
		b.Run(fmt.Sprint("limit=", limit), func(b *testing.B) { queueAll(b, limit) })
	}
}

func queueAll(b *testing.B, limit int) {
	const noop = cluster.Func[int, int]("noop")
	ctx := b.Context()
	s := must.Get(server.Start(ctx, server.Config{Dir: b.TempDir(), Listen: anyPort}))
	defer s.Close()
	handled := make(chan struct{}, b.N)
	p := must.Get(s.Node().Spawn(ctx, "worker", noop.Serve(func(_ context.Context, n int) (int, error) {
		handled <- struct{}{}
		return n, nil
	}).WithLimit(limit)))
	must.Get(noop.Queue(ctx, p, 0, cluster.RunOptions{}))
	<-handled

	b.ReportAllocs()
	b.ResetTimer()
	before := processorTime(b)
	var queued atomic.Int64
	var callers sync.WaitGroup
	for range 16 {
		callers.Go(func() {
			for queued.Add(1) <= int64(b.N) {
				must.Get(noop.Queue(ctx, p, 0, cluster.RunOptions{}))
			}
		})
	}
	callers.Wait()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "accepted/s")
	for range b.N {
		<-handled
	}
	b.StopTimer()
	b.ReportMetric(float64(processorTime(b)-before)/float64(b.N), "cpu-ns/op")
}

func processorTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
