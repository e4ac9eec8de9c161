//go:build unix

package pool

import (
	"context"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/node/spread"
)

func TestAllow_refusesOtherOwnersAtEveryEndpoint(t *testing.T) {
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
			_, err := ExecOf("run").Open(ctx, p, ExecArgs{Args: [][]byte{[]byte("true")}}, func(context.Context, *cluster.Parent[[]byte, Output, Exit], cluster.None) error { return nil })
			return err
		}},
		"queue": {programs, func(ctx context.Context, p *cluster.Portal) error {
			const queue = cluster.Task[spread.Ask, spread.Place, cluster.None, spread.Place, cluster.None](spread.Endpoint)
			_, err := queue.Open(ctx, p, spread.Ask{}, func(context.Context, *cluster.Parent[cluster.None, spread.Place, cluster.None], spread.Place) error {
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
			err := e.use(e.far.As(e.ctx(), caller, identity.New()), e.to)
			if isAllowed && err != nil || !isAllowed && (!IsNotAllowed(err) || e.pool.Stats().Jobs != before) {
				t.Errorf("%s as %s: %v; %+v", name, caller, err, e.pool.Stats())
			}
		}
	}
	if _, err := double.Call(workers.ctx(), workers.near.Portal(workers.to.ID()), 1); !IsNotAllowed(err) {
		t.Errorf("a call on the pool's own node: %v", err)
	}
	if _, err := cluster.Func[string, int]("fail").Call(workers.far.As(workers.ctx(), "ann", identity.New()), workers.to, "no"); err == nil || IsNotAllowed(err) {
		t.Errorf("a job that fails: %v", err)
	}
}

func TestAllow_jobGoesToThePoolThatAllowsIt(t *testing.T) {
	cfg := Config{Command: []string{"sh", "-c"}, Protocol: Lines, Allow: []string{"bob"}}
	c := newCrowd(t, cfg, 2)
	cfg.Allow = []string{"ann"}
	c.add(cfg)
	for range 10 {
		if err := c.run(c.client.As(t.Context(), "ann", identity.New()), "true"); err != nil {
			t.Fatal(err)
		}
	}
}
