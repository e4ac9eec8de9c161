package daemon

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/testkit"
)

const count = cluster.Task[int, cluster.None, int, int, int]("count")

// again starts a registrar that has stopped, at the same addresses.
func again(t *testing.T, was Ready, join ...string) (Ready, func() error) {
	t.Helper()
	return start(t, Config{
		Name: was.Name, HTTP: strings.TrimPrefix(was.HTTPURL, "http://"), NATSListen: strings.TrimPrefix(was.NATSURL, "nats://"),
		Gossip: was.GossipAddr, Join: join,
	})
}

// Registrars are replaced one after the other: tasks that run over all of that
// do not notice, and nobody is evicted.
func TestLongRegistrar_rollingRestartLosesNoContext(t *testing.T) {
	t.Parallel()
	testkit.Long(t)
	ready, stops := trio(t)
	meshed(t, dial(t, ready[0].NATSURL), dial(t, ready[1].NATSURL), dial(t, ready[2].NATSURL))
	one := node(t, cluster.Config{Name: "one", Join: ready[0].NATSURL})
	two := node(t, cluster.Config{Name: "two", Join: ready[1].NATSURL})
	if _, err := one.Spawn(testkit.Soon(t), "counter", count.Serve(countUp)); err != nil {
		t.Fatal(err)
	}
	p, err := two.WaitFor(t.Context(), "counter")
	if err != nil {
		t.Fatal(err)
	}
	over := make(chan struct{})
	progress := make(chan int, 1)
	var task sync.WaitGroup
	task.Go(func() {
		got, err := count.Open(t.Context(), p, 0, func(ctx context.Context, c *cluster.Parent[int, int, int], _ cluster.None) error {
			return ask(ctx, c, progress, over)
		})
		if err != nil || got == 0 {
			t.Errorf("the task over three restarts: %d, %v", got, err)
		}
	})
	for i := range ready {
		if err := stops[i](); err != nil {
			t.Errorf("stop %s: %v", ready[i].Name, err)
		}
		ready[i], stops[i] = again(t, ready[i], ready[(i+1)%3].GossipAddr, ready[(i+2)%3].GossipAddr)
		testkit.Eventually(t, ready[i].Name+" is back", func() bool { return isReady(ready[i]) && knows(t, ready[i], "counter") })
		for range 3 { // The task has gone on since.
			select {
			case <-progress:
			case <-time.After(testkit.Timeout):
				t.Fatal("the task does not go on")
			}
		}
	}
	close(over)
	task.Wait()
	for _, r := range ready {
		c := client(t, r)
		if !knows(t, r, "counter") {
			nodes, err := c.Nodes(t.Context())
			t.Errorf("%s does not know the actor any more: %+v, %v", r.Name, nodes, err)
		}
	}
}

// countUp answers each number with the next, and returns the last.
func countUp(ctx context.Context, c *cluster.Child[cluster.None, int, int], _ int) (last int, err error) {
	if err := c.Started(ctx, cluster.None{}); err != nil {
		return 0, err
	}
	for i, err := range c.All(ctx) {
		if err != nil {
			return 0, err
		}
		if last = i + 1; c.Send(ctx, last) != nil {
			return 0, context.Cause(ctx)
		}
	}
	return last, nil
}

// ask counts until over, and says so.
func ask(ctx context.Context, c *cluster.Parent[int, int, int], progress chan<- int, over <-chan struct{}) error {
	for i := 0; ; i++ {
		select {
		case <-over:
			return nil
		default:
		}
		if err := c.Send(ctx, i); err != nil {
			return err
		}
		for got, err := range c.All(ctx) {
			if err != nil || got != i+1 {
				return fmt.Errorf("got %d, %w, want %d", got, err, i+1)
			}
			break
		}
		select {
		case progress <- i:
		default:
		}
	}
}

func isReady(r Ready) bool {
	resp, err := http.Get(r.HTTPURL + "/readyz")
	if err != nil {
		return false
	}
	_ = resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

func client(t *testing.T, r Ready) *httpapi.Client {
	t.Helper()
	c, err := httpapi.NewClient(r.HTTPURL)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func knows(t *testing.T, r Ready, actor string) bool {
	t.Helper()
	c := client(t, r)
	all, err := c.Actors(t.Context(), httpapi.Query{Name: actor, State: "up"})
	return err == nil && slices.ContainsFunc(all.Actors, func(a discovery.Record) bool { return a.Actor.Name == actor })
}
