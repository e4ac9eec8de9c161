//go:build unix

package pool

import (
	"context"
	"fmt"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// hold is a script that creates a file, and waits for [crowd.stop].
func hold(file any) string {
	return fmt.Sprintf("touch %v; until [ -e stop ]; do sleep 0.05; done", file)
}

// A lone job waits for all pools, also beyond the first 16, and gets the worker that another caller frees.
func TestBacklog_waitsForEveryPool(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	const pools = spread.Fanout + 4
	c := newCrowd(t, Config{Command: []string{"sh", "-c"}, Protocol: Lines, Workers: 1}, pools)
	var wg sync.WaitGroup
	defer wg.Wait()
	all, stop := context.WithCancel(c.client.Internal(door.Key{}).As(t.Context(), "other", identity.New()))
	defer stop()
	one, free := context.WithCancel(all)
	defer free()
	for i := range pools {
		ctx := all
		if i == 0 {
			ctx = one
		}
		c.occupy(ctx, &wg, fmt.Sprintf("touch %d; exec sleep 600", i))
	}
	done := make(chan error, 1)
	wg.Go(func() { done <- c.run(t.Context(), "true") })
	c.await("the job has an item at each pool, and counts at one", func() bool {
		items, jobs := 0, 0
		for _, p := range c.pools {
			items, jobs = items+p.queued(), jobs+p.Stats().Queued
		}
		return items == pools && jobs == 1
	})
	free()
	if err := testkit.Receive(t, "the end of the job", done); err != nil {
		t.Error(err)
	}
}

// The waiting jobs of a node share an item. A manager of runs waits in the same queue.
func TestBacklog_sharesAnItem(t *testing.T) {
	t.Parallel()
	const waiting = 20
	c := newCrowd(t, Config{Command: []string{"sh", "-c"}, Protocol: Lines, Workers: 1}, 1)
	p := c.pools[0]
	var wg sync.WaitGroup
	defer wg.Wait()
	defer c.stop()
	run := func(script string) {
		wg.Go(func() {
			if err := c.run(t.Context(), script); err != nil {
				t.Error(err)
			}
		})
	}
	run(hold("first"))
	c.await("the worker is busy", func() bool { return c.files() == 1 && p.queued() == 0 })
	for range waiting {
		run("true")
	}
	c.await("all jobs share one item", func() bool { return p.Stats().Queued == waiting && p.queued() == 1 })
	wg.Go(func() {
		r, err := p.Reserve(t.Context(), "manager")
		if err != nil {
			t.Error(err)
			return
		}
		r.Release()
	})
	c.await("the manager has an item of its own", func() bool { return p.queued() == 2 })
}

// A pool gives back a job that is revoked, but only to its owner, and only if it has not begun.
func TestBacklog_revokesAJobThatWaits(t *testing.T) {
	t.Parallel()
	c := newCrowd(t, Config{Command: []string{"sh", "-c"}, Protocol: Lines, Workers: 1}, 1)
	to, err := c.client.Find(t.Context(), "crowd")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer c.stop()
	start := func(file string) (identity.UUID, chan error) {
		id, done := identity.New(), make(chan error, 1)
		wg.Go(func() {
			_, err := shell.Open(c.client.Internal(door.Key{}).As(t.Context(), "ann", id), to, Run{Args: []string{"cd " + c.dir + "; " + hold(file)}},
				func(context.Context, *cluster.Parent[cluster.None, string, any], any) error { return nil })
			done <- err
		})
		return id, done
	}
	revoke := func(by string, id identity.UUID) {
		if _, err := backlogTask.Open(c.client.Internal(door.Key{}).As(t.Context(), by, identity.New()), to, spread.Demand{Revoke: &id},
			func(context.Context, *cluster.Parent[spread.Demand, spread.Status, cluster.None], spread.Status) error {
				return nil
			}); err != nil {
			t.Fatal(err)
		}
	}
	runs, ran := start("runs")
	c.await("one job runs", func() bool { return c.files() == 1 })
	waits, waited := start("waits")
	c.await("one job waits", func() bool { return c.pools[0].queued() == 1 })
	revoke("eve", waits)
	if c.pools[0].queued() != 1 {
		t.Error("another owner has revoked the job")
	}
	revoke("ann", runs)
	revoke("ann", waits)
	if err := testkit.Receive(t, "the end of the job", waited); !to.Refused(err, cluster.ErrBusy) {
		t.Errorf("the job that waited: %v", err)
	}
	c.stop()
	if err := testkit.Receive(t, "the end of the job", ran); err != nil {
		t.Errorf("the job that ran: %v", err)
	}
}

// Long jobs that follow a stream of short ones may be prefetched. They still get the worker of a new pool.
func TestBacklog_longJobsAfterShortOnesReachANewPool(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	cfg := Config{Workers: 1}.as("worker")
	c := newCrowd(t, cfg, 1)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer c.stop()
	for range 100 {
		if err := c.double(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 2 {
		wg.Go(func() {
			if err := c.client.Spread(t.Context(), "crowd", func(p *cluster.Portal) error {
				_, err := cluster.Func[string, string]("sh").Call(t.Context(), p, "cd "+c.dir+"; "+hold(i))
				return err
			}); err != nil {
				t.Error(err)
			}
		})
	}
	c.await("one job runs", func() bool { return c.files() == 1 })
	c.add(cfg)
	c.await("both run", func() bool { return c.files() == 2 })
}

// double runs a job that takes no time.
func (c *crowd) double(ctx context.Context) error {
	return c.client.Spread(ctx, "crowd", func(p *cluster.Portal) error {
		_, err := double.Call(ctx, p, 1)
		return err
	})
}

// BenchmarkSpread runs one job after the other on a free worker, with and without Spread.
func BenchmarkSpread(b *testing.B) {
	c := newCrowd(b, Config{Workers: 1}.as("worker"), 1)
	for i, n := range []*cluster.Node{c.nodes[0], c.client} {
		where := []string{"same node", "other node"}[i]
		call := func(p *cluster.Portal) error {
			_, err := double.Call(b.Context(), p, 1)
			return err
		}
		to, err := n.Find(b.Context(), "crowd")
		if err != nil {
			b.Fatal(err)
		}
		b.Run(where+"/call", func(b *testing.B) { median(b, func() error { return call(to) }) })
		b.Run(where+"/spread", func(b *testing.B) { median(b, func() error { return n.Spread(b.Context(), "crowd", call) }) })
	}
}

// BenchmarkBacklog lets many jobs wait at once, and reports this process's processor time for each.
func BenchmarkBacklog(b *testing.B) {
	for _, c := range []struct {
		name     string
		isFair   bool
		isDirect bool // The jobs wait at the pool, not at their caller.
	}{{"spread", false, false}, {"fair", true, false}, {"direct", false, true}} {
		for _, jobs := range []int{10_000, 100_000} {
			b.Run(fmt.Sprint(c.name, "/", jobs), func(b *testing.B) {
				crowd := newCrowd(b, Config{Workers: 1, Queue: jobs, Fair: c.isFair}.as("worker"), 2)
				pools, err := crowd.client.FindAll(b.Context(), "crowd")
				if err != nil {
					b.Fatal(err)
				}
				begun := processorTime(b)
				for b.Loop() {
					crowd.pileUp(pools, jobs, func(i int) (err error) {
						if !c.isDirect {
							return crowd.double(crowd.client.Internal(door.Key{}).As(b.Context(), fmt.Sprint("owner", i%4), identity.New()))
						}
						_, err = double.Call(b.Context(), pools[i%len(pools)], 1)
						return err
					})
				}
				b.ReportMetric(float64((processorTime(b)-begun).Microseconds())/float64(b.N*jobs), "cpu-µs/job")
			})
		}
	}
}

// pileUp blocks the worker of each pool until n calls of job wait, and returns when they have ended.
func (c *crowd) pileUp(pools []*cluster.Portal, n int, job func(i int) error) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, release := context.WithCancel(c.Context())
	defer release()
	for i, p := range pools {
		wg.Go(func() { _, _ = cluster.Func[any, any]("linger").Call(ctx, p, nil) })
		c.await("its worker is busy", func() bool { return c.pools[0].Stats().Busy+c.pools[1].Stats().Busy > i })
	}
	for i := range n {
		wg.Go(func() {
			if err := job(i); err != nil {
				c.Error(err)
			}
		})
	}
	c.await("all wait", func() bool { return c.pools[0].Stats().Queued+c.pools[1].Stats().Queued == n })
}

func processorTime(tb testing.TB) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		tb.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
