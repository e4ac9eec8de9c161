//go:build unix

package pool

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// A crowd is a cluster of several nodes with a pool each, all of one name, and another node.
type crowd struct {
	testing.TB
	dir    string // Jobs create files here.
	client *cluster.Node
	pools  []*Pool
	nodes  []*cluster.Node // Of the pools.
}

func newCrowd(t testing.TB, cfg Config, pools int) *crowd {
	t.Helper()
	client, err := cluster.Start(t.Context(), cluster.Config{Name: "client", CancelGrace: patience, LinkTimeout: patience})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := client.Close(); err != nil {
			t.Error(err)
		}
	})
	c := &crowd{TB: t, dir: t.TempDir(), client: client}
	for range pools {
		c.add(cfg)
	}
	return c
}

// add adds a node with a pool.
func (c *crowd) add(cfg Config) {
	c.Helper()
	p, err := Start(c.Context(), cfg, nil)
	if err != nil {
		c.Fatal(err)
	}
	n, err := cluster.Start(c.Context(), cluster.Config{Name: fmt.Sprint("node-", len(c.pools)), Peer: c.client, CancelGrace: patience, LinkTimeout: patience})
	if err != nil {
		c.Fatal(err)
	}
	c.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		if err := errors.Join(n.Close(), p.Close(ctx)); err != nil {
			c.Error(err)
		}
		if len(p.jobs)+len(p.workers)+p.scheduler.Ahead(0) > 0 {
			c.Errorf("left in the tables: %v %v %+v", p.jobs, p.workers, p.scheduler)
		}
	})
	if _, err := n.Spawn(c.Context(), "crowd", p.Endpoints()...); err != nil {
		c.Fatal(err)
	}
	c.pools, c.nodes = append(c.pools, p), append(c.nodes, n)
}

// run runs a script in the crowd's directory.
func (c *crowd) run(ctx context.Context, script string) error {
	return c.client.Spread(ctx, "crowd", func(p *cluster.Portal) error {
		_, err := shell.Open(ctx, p, Run{Args: []string{"cd " + c.dir + "; " + script}}, func(context.Context, *cluster.Parent[cluster.None, string, any], any) error { return nil })
		return err
	})
}

// occupy starts a script that creates a file, and returns when it has done so. Tests fill their workers in this way,
// one after the other. Of jobs that come together, two may end up at one pool, if the machine stalls for so long that
// the pool no longer holds its worker for the first.
func (c *crowd) occupy(ctx context.Context, wg *sync.WaitGroup, script string) {
	c.Helper()
	before := c.files()
	wg.Go(func() { _ = c.run(ctx, script) })
	c.await("the job runs", func() bool { return c.files() > before })
}

// stop ends the jobs that wait for a file of that name.
func (c *crowd) stop() {
	if err := os.WriteFile(filepath.Join(c.dir, "stop"), nil, 0o600); err != nil {
		c.Error(err)
	}
}

// files returns how many files jobs have created.
func (c *crowd) files() int {
	all, _ := filepath.Glob(c.dir + "/*")
	return len(all)
}

// await waits until check holds.
func (c *crowd) await(what string, check func() bool) {
	c.Helper()
	for end := time.Now().Add(patience); !check(); {
		if time.Now().After(end) {
			for _, p := range c.pools {
				c.Logf("%+v", p.Stats())
			}
			c.Fatalf("%s: not after %v", what, patience)
		}
		<-time.After(pollEvery)
	}
}

// As many jobs as there are workers on all nodes run at once. The simulation in package spread has jobs that come together.
func TestQueue_everyWorkerGetsAJob(t *testing.T) {
	t.Parallel()
	for _, queue := range []int{0, -1} {
		t.Run(fmt.Sprint("queue=", queue), func(t *testing.T) {
			c := newCrowd(t, Config{Command: []string{"sh", "-c"}, Protocol: Lines, Workers: 4, Queue: queue}, 3)
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			var wg sync.WaitGroup
			for i := range 12 {
				wg.Go(func() {
					if err := c.run(ctx, fmt.Sprintf("touch %d; until [ -e 0 -a -e 1 -a -e 2 -a -e 3 -a -e 4 -a -e 5 -a -e 6 -a -e 7 -a -e 8 -a -e 9 -a -e 10 -a -e 11 ]; do sleep 0.05; done", i)); err != nil {
						t.Error(err)
					}
				})
				c.await("the job runs", func() bool { return c.files() > i }) // See occupy.
			}
			wg.Wait()
			for _, p := range c.pools {
				if s := p.Stats(); s.Started != 4 {
					t.Errorf("%d workers have started, want 4: %+v", s.Started, s)
				}
			}
		})
	}
}

// A job that waits is gone as soon as it is canceled, and no worker is ended for it. One that goes on
// waiting gets the first worker, also that of a pool that has come since.
func TestQueue_waitingJobs(t *testing.T) {
	t.Parallel()
	cfg := Config{Command: []string{"sh", "-c"}, Protocol: Lines, Workers: 1}
	c := newCrowd(t, cfg, 2)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer c.stop()
	for i := range 2 {
		wg.Go(func() {
			if err := c.run(t.Context(), fmt.Sprintf("touch %d; until [ -e stop ]; do sleep 0.05; done", i)); err != nil {
				t.Error(err)
			}
		})
		c.await("it runs", func() bool { return c.files() > i })
	}
	waiting := func(want int) func() bool {
		return func() bool {
			for _, p := range c.pools {
				if p.queued() != want {
					return false
				}
			}
			return true
		}
	}
	// A job does not wait for a pool that is slow to answer, and then counts only the workers of the other one.
	testkit.Retry(t, func() error {
		c.await("the queues are empty", waiting(0))
		ctx, cancel := context.WithCancelCause(t.Context())
		canceled := make(chan error, 1)
		wg.Go(func() { canceled <- c.run(ctx, "touch never") })
		c.await("it waits in both queues", waiting(1))
		c.await("its node says that it waits", func() bool { return len(c.client.Internal(door.Key{}).Waiting()) > 0 })
		got := c.client.Internal(door.Key{}).Waiting()
		cancel(errEnough)
		if err := <-canceled; !errors.Is(err, errEnough) {
			t.Errorf("a canceled job that waited: %v", err)
		}
		if want := []work.Waiting{{Name: "crowd", Jobs: 1, Busy: 2, Workers: 2}}; !slices.Equal(got, want) {
			return fmt.Errorf("the node says %+v, want %+v", got, want)
		}
		return nil
	})
	c.await("it has left both queues", waiting(0))
	if all := c.client.Internal(door.Key{}).Waiting(); len(all) > 0 {
		t.Errorf("nothing waits, but the node says %+v", all)
	}

	done := make(chan error, 1)
	wg.Go(func() { done <- c.run(t.Context(), "touch newcomer") })
	c.await("it waits in both queues", waiting(1))
	c.add(cfg)
	if err := <-done; err != nil {
		t.Error(err)
	}
	for i, p := range c.pools {
		if s := p.Stats(); s.Started != 1 || s.Asked+s.Interrupted+s.Terminated+s.Killed > 0 {
			t.Errorf("pool %d: %+v, want one worker, and none ended", i, s)
		}
	}
}

// A job that waits stays in no queue at a node that drains. When the last actor of the name is canceled,
// the job is told by whom.
func TestQueue_poolsEnd(t *testing.T) {
	t.Parallel()
	c := newCrowd(t, Config{Command: []string{"sh", "-c"}, Protocol: Lines, Workers: 1}, 3)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer c.stop()
	for i := range 3 {
		c.occupy(t.Context(), &wg, hold(i))
	}
	waits := make(chan error, 1)
	wg.Go(func() { waits <- c.run(t.Context(), "touch never") })
	queued := func(pool, want int) func() bool {
		return func() bool { return c.pools[pool].queued() == want }
	}
	for i := range 3 {
		c.await("it waits in all queues", queued(i, 1))
	}
	drain, stop := context.WithCancel(t.Context())
	wg.Go(func() { _ = c.nodes[0].Drain(drain) })
	c.await("it leaves the pool whose node drains", queued(0, 0))
	stop()
	if _, err := c.client.CancelAll(t.Context(), "crowd", errors.New("enough")); err != nil {
		t.Error(err)
	}
	if err := <-waits; !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "enough") {
		t.Errorf("no pool is left: %v", err)
	}
}

// A job may close the node of its caller, after its pool has ended the subscription.
func TestQueue_jobClosesItsNode(t *testing.T) {
	t.Parallel()
	c := newCrowd(t, Config{Command: []string{"true"}, Protocol: Lines, Workers: 1}, 1)
	closed := make(chan error, 1)
	go func() {
		closed <- c.client.Spread(t.Context(), "crowd", func(p *cluster.Portal) error {
			if _, err := shell.Open(t.Context(), p, Run{}, func(context.Context, *cluster.Parent[cluster.None, string, any], any) error { return nil }); err != nil {
				return err
			}
			return c.client.Close()
		})
	}()
	select {
	case err := <-closed:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(patience):
		t.Fatal("Close hangs")
	}
}

// When as many jobs wait as may, the next one is refused.
func TestQueue_isFull(t *testing.T) {
	t.Parallel()
	c := newCrowd(t, Config{Command: []string{"sh", "-c"}, Protocol: Lines, Workers: 1, Queue: 1}, 2)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for i := range 4 { // One after the other, since callers that come at the same moment may each get a part of the queues.
		wg.Go(func() { _ = c.run(ctx, fmt.Sprintf("touch %d; sleep 100", i)) })
		c.await("it runs, or waits in both queues", func() bool {
			waiting := max(0, i-1)
			return c.files() == min(i+1, 2) && c.pools[0].Stats().Queued+c.pools[1].Stats().Queued == waiting &&
				c.pools[0].queued() == min(waiting, 1) && c.pools[1].queued() == min(waiting, 1)
		})
	}
	if err := c.run(ctx, "touch never"); !errors.Is(err, cluster.ErrBusy) {
		t.Errorf("one job too many: %v", err)
	}
}

// queued returns how many items there are in the queue of p.
func (p *Pool) queued() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.scheduler.Ahead(0)
}

// Streams of short jobs go to pools without asking. Each job still runs once, also if a pool then refuses it.
func TestSpread_aStreamOfShortJobsSurvivesADrain(t *testing.T) {
	t.Parallel()
	const callers, each = 4, 25
	c := newCrowd(t, Config{Command: []string{"sh", "-c"}, Protocol: Lines, Workers: 2}, 2)
	var wg sync.WaitGroup
	for caller := range callers {
		wg.Go(func() {
			for i := range each {
				if caller == 0 && i == each/2 {
					if err := c.pools[0].Drain(t.Context()); err != nil {
						t.Error(err)
					}
				}
				if err := c.run(t.Context(), "echo >>count"); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	if count, err := os.ReadFile(filepath.Join(c.dir, "count")); len(count) != callers*each {
		t.Errorf("%d jobs have run, want %d: %v", len(count), callers*each, err)
	}
}
