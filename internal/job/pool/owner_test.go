//go:build unix

package pool

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	jobs "github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

func TestAllow_refusesOtherOwnersAtEveryEndpoint(t *testing.T) {
	t.Parallel()
	allow := []string{"ann", "bob"}
	workers := open(t, Config{Workers: 1, Allow: allow}.as("worker"))
	c := newCrowd(t, Config{Command: []string{"sh", "-c"}, Protocol: Lines, Allow: allow}, 1)
	to, err := c.client.Find(t.Context(), "crowd")
	if err != nil {
		t.Fatal(err)
	}
	programs := &fixture{T: t, pool: c.pools[0], far: c.client, to: to}
	run := func(ctx context.Context, p *cluster.Portal) error {
		_, err := shell.Open(ctx, p, Run{Args: []string{"true"}}, func(context.Context, *cluster.Parent[cluster.None, string, any], any) error { return nil })
		return err
	}
	for name, e := range map[string]struct {
		*fixture
		use func(context.Context, *cluster.Portal) error
	}{
		"run": {programs, run},
		"spread": {programs, func(ctx context.Context, _ *cluster.Portal) error {
			return programs.far.Spread(ctx, "crowd", func(p *cluster.Portal) error { return run(ctx, p) })
		}},
		"exec": {programs, func(ctx context.Context, p *cluster.Portal) error {
			_, err := jobs.ExecOf("run").Open(ctx, p, jobs.ExecArgs{Args: [][]byte{[]byte("true")}}, func(context.Context, *cluster.Parent[[]byte, jobs.Output, jobs.Exit], cluster.None) error { return nil })
			return err
		}},
		"backlog": {programs, func(ctx context.Context, p *cluster.Portal) error {
			_, err := backlogTask.Open(ctx, p, spread.Demand{}, func(context.Context, *cluster.Parent[spread.Demand, spread.Status, cluster.None], spread.Status) error {
				return nil
			})
			return err
		}},
		"call": {workers, func(ctx context.Context, p *cluster.Portal) error {
			_, err := double.Call(ctx, p, 1)
			return err
		}},
	} {
		for caller, isAllowed := range map[string]bool{"ann": true, "bob/eve": true, "eve": false, "eve/ann": false, "anna": false} {
			before := e.pool.Stats().Jobs
			err := e.use(e.far.Internal(door.Key{}).As(e.ctx(), caller, identity.New()), e.to)
			if isAllowed && err != nil || !isAllowed && (!jobs.IsNotAllowed(err) || e.pool.Stats().Jobs != before) {
				t.Errorf("%s as %s: %v; %+v", name, caller, err, e.pool.Stats())
			}
		}
	}
	if _, err := double.Call(workers.ctx(), workers.near.Portal(workers.to.ID()), 1); !jobs.IsNotAllowed(err) {
		t.Errorf("a call on the pool's own node: %v", err)
	}
	if _, err := cluster.Func[string, int]("fail").Call(workers.far.Internal(door.Key{}).As(workers.ctx(), "ann", identity.New()), workers.to, "no"); err == nil || jobs.IsNotAllowed(err) {
		t.Errorf("a job that fails: %v", err)
	}
}

// One owner has all workers of three pools, and has filled their queues.
func TestFair_secondOwnerGetsTheNextWorker(t *testing.T) {
	t.Parallel()
	c := newCrowd(t, Config{Command: []string{"sh", "-c"}, Protocol: Lines, Workers: 1, Queue: 2, Fair: true}, 3)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	as := func(owner string) context.Context {
		return c.client.Internal(door.Key{}).As(ctx, owner, identity.New())
	}
	waiting := func() (share float64) {
		for _, p := range c.pools {
			share += float64(p.Stats().Queued)
		}
		return math.Round(share)
	}
	for range 5 { // Pools that have seen short jobs would prefetch.
		if err := c.run(as("ann"), "true"); err != nil {
			t.Fatal(err)
		}
	}
	first, endFirst := context.WithCancel(as("ann"))
	defer endFirst()
	refused := make(chan int, 9)
	for i := range 9 {
		ctx := as(fmt.Sprint("ann/", i))
		if i == 0 {
			ctx = first
		}
		wg.Go(func() {
			if err := c.run(ctx, fmt.Sprintf("touch ann%d; exec sleep 600", i)); errors.Is(err, cluster.ErrBusy) {
				refused <- i
			}
		})
		c.await("the job runs or waits", func() bool { return c.files()+int(waiting()) == i+1 })
	}
	if err := c.run(as("ann"), "true"); !errors.Is(err, cluster.ErrBusy) {
		t.Fatalf("one more job of the flood: %v", err)
	}
	wg.Go(func() { _ = c.run(as("bob"), "touch bob; exec sleep 600") })
	select {
	case i := <-refused:
		if i != 8 {
			t.Errorf("job %d of the flood was refused, want the newest", i)
		}
	case <-ctx.Done():
		t.Fatal("no job of the flood was refused")
	}
	c.await("the second owner waits for all pools", func() bool { return waiting() == 6 })
	endFirst()
	c.await("the next job starts", func() bool { return c.files() == 4 })
	if _, err := os.Stat(filepath.Join(c.dir, "bob")); err != nil {
		t.Errorf("the free worker went to the flood: %v", err)
	}
}

func TestPerOwner_leavesWorkersAndQueueToOthers(t *testing.T) {
	t.Parallel()
	c := newCrowd(t, Config{Command: []string{"sh", "-c"}, Protocol: Lines, Workers: 3, PerOwner: PerOwner{Workers: 1, Queue: 1}}, 1)
	as := func(owner string) context.Context {
		return c.client.Internal(door.Key{}).As(t.Context(), owner, identity.New())
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer c.stop()
	for range 2 {
		wg.Go(func() {
			if err := c.run(as("ann"), "until [ -e stop ]; do sleep 0.01; done"); err != nil {
				t.Error(err)
			}
		})
	}
	c.await("one job runs, one waits", func() bool { s := c.pools[0].Stats(); return s.Busy == 1 && s.Queued == 1 })
	if err := c.run(as("ann/other"), "true"); !errors.Is(err, cluster.ErrBusy) || !strings.Contains(err.Error(), "per_owner.queue") {
		t.Errorf("a third job: %v", err)
	}
	if err := c.run(as("bob"), "true"); err != nil {
		t.Errorf("a job of another owner: %v", err)
	}
}

func TestAllow_jobGoesToThePoolThatAllowsIt(t *testing.T) {
	t.Parallel()
	cfg := Config{Command: []string{"sh", "-c"}, Protocol: Lines, Allow: []string{"bob"}}
	c := newCrowd(t, cfg, 2)
	cfg.Allow = []string{"ann"}
	c.add(cfg)
	for range 10 {
		if err := c.run(c.client.Internal(door.Key{}).As(t.Context(), "ann", identity.New()), "true"); err != nil {
			t.Fatal(err)
		}
	}
}
