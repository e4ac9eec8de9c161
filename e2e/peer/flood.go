package main

import (
	"context"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

// How many calls flood keeps in flight, and how large their arguments are.
const (
	floodCalls = 4
	floodSize  = 900_000
)

// flood calls the sleeper for d with more data than its link can carry, and meanwhile cancels tasks there one after
// another. It reports the number of calls, and for each cancel the time until this node learned that the task had
// ended.
func (p *peer) flood(ctx context.Context, d time.Duration) error {
	sleeper, err := p.node.WaitFor(ctx, "sleeper")
	if err != nil {
		return err
	}
	p.report(end{Task: "flooding"})
	var running sync.WaitGroup
	until := time.Now().Add(d)
	for range floodCalls {
		running.Go(func() {
			e := end{Task: "flooded"}
			var err error
			for ; err == nil && time.Now().Before(until); e.Calls++ {
				_, err = weigh.Call(ctx, sleeper, make([]byte, floodSize))
			}
			p.report(e.of(err))
		})
	}
	for err == nil && time.Now().Before(until) {
		var canceled time.Time
		_, err = sleep.Open(ctx, sleeper, cluster.None{}, func(ctx context.Context, c *below, _ string) error {
			canceled = time.Now()
			c.Cancel(ctx, nil)
			return nil
		})
		p.report(end{Task: "canceled", Took: time.Since(canceled).Milliseconds()}.of(err))
	}
	running.Wait()
	p.report(end{Task: "flood"})
	return nil
}

// call finds and calls the sleeper the given number of times, and reports each outcome.
func (p *peer) call(ctx context.Context, times int) {
	for range times {
		sleeper, err := p.node.Find(ctx, "sleeper")
		if err == nil {
			_, err = weigh.Call(ctx, sleeper, make([]byte, 1000))
		}
		p.report(end{Task: "called"}.of(err))
	}
}
