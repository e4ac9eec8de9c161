//go:build unix

package client_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/worker"
)

// ownCancel lets handlers make requests that cancel their own runs.
func (p path) ownCancel(t *testing.T) {
	const act = cluster.Func[string, cluster.None]("act")
	ctx, name := testkit.Soon(t), "actor-"+p.name
	self, jobs := p.named(name), p.named("jobs")
	cancel := func(ctx context.Context, id string) error {
		run, err := act.FindRun(ctx, self, id)
		if err != nil {
			return err
		}
		return run.Cancel(ctx, errors.New("enough"))
	}
	results := make(chan error, 1)
	must(p.Node().Spawn(ctx, name, act.Serve(func(ctx context.Context, what string) (none cluster.None, err error) {
		switch what {
		case "replace":
			_, err = double.Queue(ctx, jobs, 1, options{Group: name, Replace: true})
		case "own":
			err = cancel(ctx, worker.InfoOf(ctx).ID)
		case "parent":
			return none, errOf(act.Queue(ctx, p.Node().Named(name), worker.InfoOf(ctx).ID, options{}))
		default:
			err = cancel(ctx, what)
		}
		results <- err
		<-ctx.Done()
		return none, err
	})))(t)
	for what, effect := range map[string]string{"replace": "may exist", "own": "may have arrived", "parent": "may have arrived"} {
		run := must(act.Queue(ctx, self, what, options{Group: name}))(t)
		err := testkit.Receive(t, what, results)
		if err == nil && what == "replace" { // The answer was faster than the cancel.
			continue
		}
		wantAs[*cluster.Canceled](t, err, "ctx ended before the request did")
		wantText(t, err, effect)
		if errors.Is(err, cluster.ErrUnreachable) || strings.Contains(err.Error(), "answer") {
			t.Errorf("%s: got %v, which blames the servers", what, err)
		}
		wantAs[*cluster.Canceled](t, run.WaitTree(ctx), "")
	}
}

// cancelOutlastsItsCaller lets a handler cancel its own tree. Its end must not keep the cancel from the other runs.
func (p path) cancelOutlastsItsCaller(t *testing.T) {
	const act = cluster.Func[cluster.None, cluster.None]("act")
	ctx, name := testkit.Soon(t), "root-"+p.name
	must(p.Node().Spawn(ctx, name, act.Serve(func(ctx context.Context, none cluster.None) (cluster.None, error) {
		jobs := p.Node().Named("jobs")
		_, delayed := double.Queue(ctx, jobs, 1, options{Delay: time.Hour})
		_, running := hang.Queue(ctx, jobs, name, options{})
		own, err := act.FindRun(ctx, p.named(name), worker.InfoOf(ctx).ID)
		if err := errors.Join(delayed, running, err); err != nil {
			return none, err
		}
		<-p.hanging(name)
		return none, own.Cancel(ctx, nil)
	})))(t)
	run := must(act.Queue(ctx, p.named(name), cluster.None{}, options{}))(t)
	wantAs[*cluster.Canceled](t, run.WaitTree(ctx), "")
}
