package main

import (
	"context"
	"encoding/json"
	"os"
	"slices"

	"github.com/tandem-actors/tandem/cluster"
)

type (
	above = cluster.Child[cluster.None, cluster.None, cluster.None]
	below = cluster.Parent[cluster.None, cluster.None, cluster.None]
)

// relay opens a chain of tasks through the listed actors. The last one starts an engine in a child process, and opens
// a task there.
const relay = cluster.Task[[]string, cluster.None, cluster.None, cluster.None, cluster.None]("relay")

// engine is an actor that does what the sleeper's sleep does.
var engine = cluster.Kind{Name: "engine", Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
	return []cluster.Endpoint{sleep.Serve((&peer{out: json.NewEncoder(os.Stdout)}).sleep)}, nil
}}

// relay implements the endpoint relay.
func (p *peer) relay(ctx context.Context, c *above, list []string) (none cluster.None, err error) {
	return none, p.chain(ctx, list, func(ctx context.Context) error { return c.Started(ctx, none) })
}

// chain opens relay on the first actor of list and passes it the rest. It calls ready once the whole chain is open,
// and returns when any part of it ends.
func (p *peer) chain(ctx context.Context, list []string, ready func(context.Context) error) error {
	wait := func(ctx context.Context) error {
		if err := ready(ctx); err != nil {
			return err
		}
		<-ctx.Done()
		return ctx.Err()
	}
	if len(list) == 0 {
		return p.node.Nursery(ctx, func(ctx context.Context, nursery *cluster.Nursery) error {
			e, err := nursery.Start(ctx, engine.Name, engine, cluster.Place{Process: true})
			if err != nil {
				return err
			}
			_, err = sleep.Open(ctx, e, cluster.None{}, func(ctx context.Context, _ *below, _ string) error { return wait(ctx) })
			return err
		})
	}
	next, err := p.node.WaitFor(ctx, list[0])
	if err != nil {
		return err
	}
	_, err = relay.Open(ctx, next, list[1:], func(ctx context.Context, _ *below, _ cluster.None) error { return wait(ctx) })
	return err
}

// begin runs an actor whose only task opens a chain through list, and reports how it ended.
func (p *peer) begin(ctx context.Context, actor string, list []string) error {
	kind := cluster.Kind{Name: actor, Serve: func(_ context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
		own.Go(func(ctx context.Context) error {
			return p.chain(ctx, slices.Clone(list), func(context.Context) error { p.report(end{Task: "ready"}); return nil })
		})
		return nil, nil
	}}
	err := p.node.Nursery(ctx, func(ctx context.Context, nursery *cluster.Nursery) error {
		_, err := nursery.Start(ctx, actor, kind, cluster.Place{})
		return err
	})
	p.report(end{Task: "begin"}.of(err))
	return nil
}
