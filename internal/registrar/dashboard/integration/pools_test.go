//go:build unix

package integration_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/journal"
	poolwork "github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
)

// Who looks at the page sees how many workers are busy, and what it took to end one
// that ignores all but the last.
func TestPage_showsPoolsAndTheEndOfWorkers(t *testing.T) {
	t.Parallel()
	w := newWorld(t, daemon.Config{})
	n := w.node("one")
	ctx, stop := context.WithTimeout(t.Context(), testTimeout)
	defer stop()
	const moment = 20 * time.Millisecond
	workers, err := pool.Start(ctx, pool.Config{
		Command: []string{"sh", "-c", "trap '' INT TERM; echo up; while :; do sleep 1; done"}, Protocol: pool.Lines, Workers: 2,
		Ladder: pool.Ladder{Ask: moment, Interrupt: moment, Terminate: moment},
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer workers.Close(ctx)
	actor, err := n.Spawn(ctx, "stubborn", workers.Endpoints()...)
	if err != nil {
		t.Fatal(err)
	}
	workers.ReportAs(actor.ID(), n)
	p := open(t, w.HTTPURL+"/pools")
	defer p.Keep()
	p.Click("#pools a", "stubborn")
	p.Shows("#pool-list li", "one", "0 of 2 workers busy")

	_, err = cluster.Task[pool.Run, any, any, string, any]("run").Open(ctx, actor, pool.Run{}, func(ctx context.Context, c *cluster.Parent[any, string, any], _ any) error {
		for _, err := range c.All(ctx) {
			if err != nil {
				return err
			}
			p.Shows("#pool-list .note", "1 of 2 workers busy")
			p.Counts("#pool-list .busy", 1)
			p.Shows("#jobs .memory", "iB")
			p.Shows("#jobs .cpu", "ms")
			p.Keep("_busy")
			c.Cancel(ctx, errors.New("seen enough"))
			return nil
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	p.Go(w.HTTPURL + "/nodes")
	p.Shows("#losses", "stubborn@one killed a worker")
	p.Go(w.HTTPURL)
	p.Click("#stops button", "seen enough")
	p.Shows("#explanation .path", "process killed")
}

// Pools of one name share their jobs, so one line says what they do together.
func TestPage_sumsUpPoolsOfOneName(t *testing.T) {
	t.Parallel()
	w := newWorld(t, daemon.Config{})
	ctx, stop := context.WithTimeout(t.Context(), testTimeout)
	defer stop()
	for _, name := range []string{"one", "two"} {
		n := w.node(name)
		workers, err := pool.Start(ctx, pool.Config{Command: []string{"sleep"}, Protocol: pool.Lines, Workers: 2}, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer workers.Close(ctx)
		actor, err := n.Spawn(ctx, "<b>crowd", workers.Endpoints()...)
		if err != nil {
			t.Fatal(err)
		}
		workers.ReportAs(actor.ID(), n)
	}
	p := open(t, w.HTTPURL)
	defer p.Keep()
	p.Shows("#pools tr", "<b>crowd", "0 of 4")
	p.Click("#pools td a")
	p.Counts("#pool-list li", 2)
}

func TestPage_showsAPoolWithoutAWorkingWorker(t *testing.T) {
	t.Parallel()
	w := newWorld(t, daemon.Config{})
	ctx, stop := context.WithTimeout(t.Context(), testTimeout)
	defer stop()
	for name, state := range map[string]journal.Pool{
		"broken":  {Workers: 2, Concurrency: 8, Starting: 1, Failed: 5, Down: true},
		"working": {Workers: 2, Concurrency: 8, Busy: 1, Idle: 1, Running: 3},
		"asleep":  {Workers: 2},
	} {
		n := w.node(name)
		actor, err := n.Spawn(ctx, "llm", cluster.Func[int, int]("run").Serve(func(_ context.Context, n int) (int, error) { return n, nil }))
		if err != nil {
			t.Fatal(err)
		}
		state.Actor = actor.ID()
		defer n.Internal(door.Key{}).Journal().AddPool(actor.ID().UUID, func() journal.Pool { return state }, noWork)()
	}
	p := open(t, w.HTTPURL+"/pools?name=llm")
	defer p.Keep()
	p.Shows("#pool-list .down", "broken")
	p.Shows("#pool-list .down .note", "no working worker, 5 workers failed")
	p.Shows("#pool-list", "1 of 2 workers busy, 3 of 16 jobs running")
	p.Shows(".warning", "No working worker on 1 node")
	p.Counts("#pool-list .down", 1)

	n := w.node("full")
	actor, err := n.Spawn(ctx, "llm", cluster.Func[int, int]("run").Serve(func(_ context.Context, n int) (int, error) { return n, nil }))
	if err != nil {
		t.Fatal(err)
	}
	defer n.Internal(door.Key{}).Journal().AddPool(actor.ID().UUID, func() journal.Pool {
		return journal.Pool{Actor: actor.ID(), Workers: 1, Down: true, Reason: "cannot store files"}
	}, noWork)()
	p.Shows("#pool-list", "cannot store files")
	p.Shows(".warning", "No working worker on 1 node, cannot store files on 1 node")
}

// noWork describes a pool without jobs.
func noWork(bool) poolwork.Pool { return poolwork.Pool{} }
