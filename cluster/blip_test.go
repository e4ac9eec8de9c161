package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/simcluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// credits lets a sender be as quick as its reader.
var credits = cluster.Buffer{Overrun: cluster.OverrunBlocks}

// exchange has n texts go down and n numbers come up at the same time, each of
// which the reader checks, and a result come back.
func exchange(ctx context.Context, p *cluster.Portal, n int, during func(i int)) error {
	ret, err := stream.Open(ctx, p.WithBuffer(credits), n, func(ctx context.Context, c *parent, _ int) error {
		var wg sync.WaitGroup
		var sending error
		wg.Go(func() {
			for i := 0; i < n && sending == nil; i++ {
				during(i)
				sending = c.Send(ctx, fmt.Sprint(i))
			}
			sending = errors.Join(sending, c.CloseSend(ctx))
		})
		got := 0
		var reading error
		for v, err := range c.All(ctx) {
			reading = err
			if err == nil && v != got {
				reading = fmt.Errorf("%d came up, want %d", v, got)
			}
			if reading != nil {
				break
			}
			got++
		}
		if reading != nil {
			return reading
		}
		wg.Wait()
		if got != n {
			return fmt.Errorf("%d messages came up, want %d", got, n)
		}
		return sending
	})
	if err == nil && ret != fmt.Sprint(n) {
		err = fmt.Errorf("the task got %s messages, want %d", ret, n)
	}
	return err
}

// exchangeTask is the other side of exchange.
func exchangeTask(ctx context.Context, c *child, n int) (string, error) {
	if err := c.Started(ctx, n); err != nil {
		return "", err
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		for i := range n {
			if c.Send(ctx, i) != nil {
				return // The opener counts.
			}
		}
		_ = c.CloseSend(ctx) // As above.
	})
	got := 0
	for v, err := range c.All(ctx) {
		if err == nil && v != fmt.Sprint(got) {
			err = fmt.Errorf("%s came down, want %d", v, got)
		}
		if err != nil {
			return "", err
		}
		got++
	}
	return fmt.Sprint(got), nil
}

func serveExchange() cluster.Endpoint { return stream.Serve(exchangeTask).WithBuffer(credits) }

// spawnOn spawns an actor on a and finds it from b.
func spawnOn(t *testing.T, a, b *cluster.Node, endpoints ...cluster.Endpoint) *cluster.Portal {
	t.Helper()
	if _, err := a.Spawn(t.Context(), "actor", endpoints...); err != nil {
		t.Fatal(err)
	}
	p, err := b.Find(t.Context(), "actor")
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// H-18: while the broker is away for less than ResumeGrace, or one connection is
// reset, a stream pauses, a call under way and a quiet context go on, and a
// cancel that is asked for meanwhile is acknowledged afterwards.
func TestBlip_H18_shorterThanTheGrace(t *testing.T) {
	for _, away := range []time.Duration{0, 100 * time.Millisecond, 3 * time.Second, 9500 * time.Millisecond} {
		t.Run(away.String(), func(t *testing.T) {
			simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
				a, b := c.Node("a"), c.Node("b")
				answer := make(chan struct{})
				quiet := cluster.Task[int, int, string, int, string]("quiet")
				p := spawnOn(t, a, b, serveExchange(), quiet.Serve(started), block.Serve(func(context.Context, cluster.None) (none cluster.None, err error) {
					<-answer
					return none, nil
				}))
				blip := func(away time.Duration) {
					if away == 0 {
						c.Reset(a)
						c.Reset(b)
					} else {
						c.Blip(away)
					}
				}
				var wg sync.WaitGroup
				wg.Go(func() {
					if _, err := block.Call(t.Context(), p, cluster.None{}); err != nil {
						t.Errorf("the call: %v", err)
					}
				})
				_, err := quiet.Open(t.Context(), p, 0, func(ctx context.Context, q *parent, _ int) error {
					if err := exchange(ctx, p, 1000, func(i int) {
						if i == 300 || i == 600 {
							time.Sleep(100 * time.Millisecond) // Which no heartbeat sees.
							blip(away)
						}
					}); err != nil {
						t.Errorf("the stream: %v", err)
					}
					time.Sleep(time.Minute)
					blip(min(away, 2*time.Second)) // Within CancelGrace.
					q.Cancel(ctx, nil)
					return ctx.Err()
				})
				if err != nil {
					t.Errorf("the quiet context: %v, want its cancel absorbed", err)
				}
				close(answer)
				wg.Wait()
				if s := b.Stats(); s.LostLinks != 0 {
					t.Errorf("links were lost: %+v", s)
				}
			})
		})
	}
}

// H-18: a blip that is longer ends every context with LinkLost, on both sides,
// when the grace is over; afterwards everything works again by itself.
func TestBlip_H18_longerThanTheGrace(t *testing.T) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		a, b := c.Node("a"), c.Node("b")
		ends := make(chan lostEnd, 2)
		spawnReporter(t, a, ends)
		var wg sync.WaitGroup
		openReporter(t, &wg, b, a, ends)
		p := spawnOn(t, a, b, serveDouble())
		time.Sleep(time.Second)
		at := time.Now()
		c.Blip(15 * time.Second)
		for range 2 {
			e := <-ends
			if !errors.As(e.err, new(*cluster.LinkLost)) {
				t.Errorf("the side on %v ended with %v, want LinkLost", e.node.ID(), e.err)
			}
			if d := e.at.Sub(at); d < 10*time.Second || d > 11*time.Second {
				t.Errorf("the side on %v ended after %v, want the grace of 10s", e.node.ID(), d)
			}
		}
		wg.Wait()
		time.Sleep(10 * time.Second)
		if got, err := double.Call(t.Context(), p, 21); got != 42 || err != nil {
			t.Errorf("afterwards double(21) = %d, %v", got, err)
		}
	})
}

// H-18: and that says who had no connection, also if the peer owes an answer.
func TestBlip_H18_busySendersBlameNoPeer(t *testing.T) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		a, b := c.Node("a"), c.Node("b")
		p := spawnOn(t, a, b, serveExchange())
		err := exchange(t.Context(), p, 1_000_000, func(i int) {
			if i == 1000 {
				c.Blip(15 * time.Second)
			}
		})
		lost, ok := errors.AsType[*cluster.LinkLost](err)
		if !ok || !strings.Contains(lost.Why, "this node has had no connection") {
			t.Errorf("got %v", err)
		}
	})
}

// H-18: what is opened while the broker is away is opened when it is back.
func TestBlip_H18_opensMeanwhile(t *testing.T) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		a, b := c.Node("a"), c.Node("b")
		p := spawnOn(t, a, b, serveDouble(), serveExchange())
		c.Blip(5 * time.Second)
		if got, err := double.Call(t.Context(), p, 21); got != 42 || err != nil {
			t.Errorf("double(21) = %d, %v", got, err)
		}
		c.Blip(5 * time.Second)
		if err := exchange(t.Context(), p, 10, func(int) {}); err != nil {
			t.Error(err)
		}
	})
}

// H-20 over a real broker: what it sends to one node does not arrive any more, on
// a connection that stands. Both sides end.
func TestBlip_H20_natsHalfOpen(t *testing.T) {
	t.Parallel()
	for _, deaf := range []string{"a", "b"} {
		t.Run(deaf, func(t *testing.T) {
			t.Parallel() // Each waits for real seconds.
			t.Cleanup(noLeaks(t))
			w := &world{T: t, url: startNATS(t)}
			broker, err := url.Parse(w.url)
			if err != nil {
				t.Fatal(err)
			}
			direct, proxy := w.url, testkit.NewProxy(t, broker.Host)
			x := &pair{world: w, ends: make(chan taskEnd, 1)}
			for name, n := range map[string]**cluster.Node{"a": &x.a, "b": &x.b} {
				w.url = direct
				if name == deaf {
					w.url = "nats://" + proxy.Addr
				}
				*n = w.with(cluster.Config{Name: name, Direct: cluster.DirectOff, LinkTimeout: 10 * time.Second, ResumeGrace: 10 * time.Second})
			}
			var handle *parent
			_, err = stream.Open(w.ctx(), x.serve(idleTask), 0, func(ctx context.Context, c *parent, _ int) error {
				handle = c
				proxy.Hold()
				<-ctx.Done()
				return ctx.Err()
			})
			x.isLost("the opener", err, x.a)
			x.stateIsLost(handle.State())
			x.taskIsLost()
			proxy.Cut()
			w.close()
		})
	}
}
