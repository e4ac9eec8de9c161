package clustertest_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

const (
	pressWork    = cluster.Func[int, int]("work")
	pressPrepare = cluster.Func[int, int]("prepare")
	pressJam     = cluster.Func[int, int]("jam") // It panics, and so fails its actor.
	paperFeed    = cluster.Func[int, int]("feed")
)

// A press serves work whose first attempt hangs, as an actor or as an entity.
type press struct {
	*testing.T
	*clustertest.Cluster
	front, host, callee *cluster.Node
	isEntity            bool
	hangs               bool

	begun, done atomic.Int32
}

func (p *press) work(ctx context.Context, _ int) (int, error) {
	if p.begun.Add(1) > 1 || !p.hangs {
		return int(p.done.Add(1)), nil
	}
	return paperFeed.Call(ctx, p.host.Named("paper"), 0)
}

func (p *press) endpoints(hasWork bool) []cluster.Endpoint {
	all := new(cluster.Mailbox).Serve(pressJam.Serve(func(context.Context, int) (int, error) { panic("a jam") }))
	all = append(all, pressPrepare.Serve(func(context.Context, int) (int, error) { return 0, nil }))
	if hasWork {
		all = append(all, pressWork.Serve(p.work))
	}
	return all
}

func (p *press) start(name string, hasWork bool) *cluster.Node {
	if p.isEntity {
		serve := func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) { return p.endpoints(hasWork), nil }
		return p.Start(cluster.Config{Name: name, Kinds: []cluster.Kind{{Name: "press", Allow: cluster.AllowAll, Serve: serve}}})
	}
	n := p.Node(name)
	must.Get(n.Spawn(p.Context(), "press", p.endpoints(hasWork)...))
	return n
}

func (p *press) portal() *cluster.Portal {
	if p.isEntity {
		return p.front.Entity("press", "7")
	}
	return p.front.Named("press")
}

func (p *press) queue(o cluster.RunOptions) string {
	return must.Get(pressWork.Queue(p.Context(), p.portal(), 0, o)).ID()
}

func (p *press) drain() {
	grace, stop := context.WithTimeout(p.Context(), 10*time.Second)
	defer stop()
	_ = p.host.Drain(grace) // The work outlasts the grace.
	_ = p.host.Close()
}

// queuedWork has a way to queue one run of each kind. Each returns the id of that run.
var queuedWork = map[string]func(*press, cluster.RunOptions) string{
	"a run": (*press).queue,
	"a tick": func(p *press, o cluster.RunOptions) string {
		if err := pressWork.Schedule(p.Context(), p.portal(), "hourly", 0, cluster.Schedule{Cron: "@every 1m", Options: o}); err != nil {
			p.Fatal(err)
		}
		time.Sleep(70 * time.Second)
		if err := pressWork.PauseSchedule(p.Context(), p.portal(), "hourly", true); err != nil {
			p.Fatal(err)
		}
		return must.Get(pressWork.Schedules(p.Context(), p.portal()))[0].LastRun
	},
	"a step": func(p *press, o cluster.RunOptions) string {
		o.After = []string{must.Get(pressPrepare.Queue(p.Context(), p.portal(), 0, cluster.RunOptions{})).ID()}
		return p.queue(o)
	},
	"a run of a batch": func(p *press, o cluster.RunOptions) string {
		spec := job.Spec{
			Endpoint: string(pressWork), Arg: []byte("0"), NoInput: true, Unattended: runs.Forever, Batch: identity.New(),
			Options: runopt.Options{AtMostOnce: o.AtMostOnce},
		}
		as := p.front.Internal(door.Key{}).As(p.Context(), "go", identity.New())
		return must.Get(runs.Starter{Node: p.front}.Queue(as, "press", spec)).ID.String()
	},
	"a reminder": func(p *press, o cluster.RunOptions) string {
		o.Delay = 10 * time.Second
		return p.queue(o)
	},
}

var interruptions = map[string]func(*press){
	"a drain": (*press).drain,
	"a crash": func(p *press) { p.Kill(p.host) },
	"a failing actor": func(p *press) {
		if _, err := pressJam.Call(p.Context(), p.portal(), 0); err == nil {
			p.Error("the call has not failed")
		}
	},
	"a lost callee": func(p *press) { p.Kill(p.callee) },
	"missing code": func(p *press) {
		time.Sleep(10 * time.Minute)
		p.drain()
	},
}

func TestQueuedWork_outlastsEachInterruptionUnlessItIsAtMostOnce(t *testing.T) {
	t.Parallel()
	for kind, queue := range queuedWork {
		for cause, interrupt := range interruptions {
			for option, o := range map[string]cluster.RunOptions{"by default": {}, "at most once": {AtMostOnce: true}} {
				t.Run(kind+"/"+cause+"/"+option, func(t *testing.T) {
					t.Parallel()
					clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
						p := &press{T: t, Cluster: c, isEntity: kind == "a reminder", hangs: cause != "missing code"}
						p.tryInterruption(func() string { return queue(p, o) }, interrupt, o.AtMostOnce)
					})
				})
			}
		}
	}
}

func (p *press) tryInterruption(queue func() string, interrupt func(*press), isAtMostOnce bool) {
	p.front, p.callee = p.Node("front"), p.Node("callee")
	must.Get(p.callee.Spawn(p.Context(), "paper", paperFeed.Serve(func(ctx context.Context, _ int) (int, error) {
		<-ctx.Done()
		return 0, context.Cause(ctx)
	})))
	p.host = p.start("old", p.hangs)
	id := queue()
	time.Sleep(20 * time.Second)
	if hasBegun := p.begun.Load() == 1; hasBegun != p.hangs {
		p.Fatalf("%d attempts have begun before the interruption", p.begun.Load())
	}
	interrupt(p)
	p.start("new", true)

	ctx, stop := context.WithTimeout(p.Context(), runopt.DefaultLostAfter+2*time.Minute)
	defer stop()
	run := must.Get(pressWork.FindRun(ctx, p.portal(), id))
	_, err := run.Wait(ctx)
	time.Sleep(time.Minute) // A wrong repeat would begin now.
	begun, done := p.begun.Load(), p.done.Load()
	if isAtMostOnce && p.hangs {
		if err == nil || begun != 1 {
			p.Errorf("%d attempts have begun, and Wait returns %v; want one attempt and an error", begun, err)
		}
	} else if err != nil || done != 1 {
		p.Errorf("the work is done %d times in %d attempts, and Wait returns %v; want it done once", done, begun, err)
	}
}
