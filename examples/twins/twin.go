package main

import (
	"context"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/worker"
)

// The endpoints of a twin.
const (
	Report = cluster.Func[float64, cluster.None]("report") // takes a temperature
	Remind = cluster.Func[string, cluster.None]("remind")  // marks a chore as due
	Get    = cluster.Func[cluster.None, State]("get")
)

// State is what a twin knows about its device.
type State struct {
	Celsius  float64
	Reports  int
	IsSilent bool            // It has not reported for a minute.
	Due      map[string]bool // A set, so that a reminder is safe to repeat.
}

var twinKind = cluster.Kind{Name: "twin", Serve: serveTwin, Allow: cluster.AllowAll}

func serveTwin(ctx context.Context, _ *cluster.Nursery) ([]cluster.Endpoint, error) {
	fmt.Printf("serving %q\n", cluster.Key(ctx))
	state := State{Due: map[string]bool{}}
	dir, err := load(ctx, &state)
	if err != nil {
		return nil, err
	}

	var box cluster.Mailbox // The timer, the endpoints and the hook take turns, so state needs no lock.
	silence := box.After(ctx, time.Minute, func(context.Context) error {
		state.IsSilent = true
		return nil
	})
	report := func(_ context.Context, celsius float64) (cluster.None, error) {
		state.Celsius, state.IsSilent = celsius, false
		state.Reports++
		silence.Reset(time.Minute)
		return cluster.None{}, nil
	}
	remind := func(ctx context.Context, chore string) (cluster.None, error) {
		fmt.Printf("%q is due for %q, attempt %d\n", chore, cluster.Key(ctx), worker.JobOf(ctx).Attempt)
		state.Due[chore] = true
		return cluster.None{}, save(dir, state)
	}
	get := func(context.Context, cluster.None) (State, error) { return state, nil }

	// Reports are too many to save each. A crash loses the latest, but a drain loses none.
	err = cluster.OnEnd(ctx, func(context.Context, error) error { return save(dir, state) })
	return box.Serve(Report.Serve(report), Remind.Serve(remind), Get.Serve(get)), err
}
