package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

const (
	// Registrars ignore a request until they have a dispatcher, so it is repeated. Its timeout doubles between these.
	firstDeclareTimeout = 250 * time.Millisecond
	lastDeclareTimeout  = 2 * time.Second

	declarePause = 2 * time.Second // The pause after a failure.
)

// A declarer tells the dispatcher which schedules the actors of a node declare. Its goroutine begins with the first.
type declarer struct {
	node         *Node
	realm, owner string
	start        sync.Once

	turn      chan struct{} // A lock that is held during a request. It guards what follows.
	actors    []*Actor
	due       time.Time // When the next request is.
	hasFailed bool      // The last request has failed, and that is logged.
}

// schedules returns the schedules that the endpoints of a declare.
func (a *Actor) schedules() (all []goworker.Schedule) {
	for i := range a.endpoints {
		if e := &a.endpoints[i]; e.Runs != nil && e.Runs.Schedule != nil {
			s := *e.Runs.Schedule
			s.Actor, s.Endpoint = a.ID.Name, e.Name
			all = append(all, s)
		}
	}
	return all
}

// add declares the schedules of a, if it has any. It fails only if the dispatcher refuses one, or if ctx ends
// before its turn.
func (d *declarer) add(ctx context.Context, a *Actor) error {
	if a.schedules() == nil {
		return nil
	}
	log := d.node.Cfg.Logger
	if !log.Enabled(ctx, slog.LevelError) { // The node discards its log, as in clustertest, and the program gets no error for a typo.
		log = slog.Default()
	}
	for _, s := range a.schedules() {
		if typo := cron.Typo(s.Cron); typo != nil {
			// The actor still starts, because the servers may have stored the schedule with this expression.
			log.Warn("schedule has a typo", slog.String("schedule", s.Actor+"/"+s.Endpoint), slog.String("reason", typo.Error()))
		}
	}
	select {
	case d.turn <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	defer func() { <-d.turn }()
	d.actors = append(d.actors, a)
	d.start.Do(func() { d.node.Go(d.repeat) })
	receipt := d.send(ctx)
	if why := receipt.Invalid[a.ID.Name]; why != "" {
		return fmt.Errorf("%w: %s", fault.ErrMisuse, why)
	}
	if why := receipt.Denied[a.ID.Name]; why != "" {
		return fmt.Errorf("%w: %s", fault.ErrDenied, why)
	}
	return nil
}

// repeat sends the schedules whenever that is due, until ctx is done.
func (d *declarer) repeat(ctx context.Context) {
	for sleep.For(ctx, declarePause) == nil {
		d.turn <- struct{}{}
		if !time.Now().Before(d.due) {
			receipt := d.send(ctx)
			for _, why := range receipt.Invalid {
				d.warn(why)
			}
			for _, why := range receipt.Denied {
				d.warn(why)
			}
		}
		<-d.turn
	}
}

// send sends the schedules of the live actors. The caller has the turn.
func (d *declarer) send(ctx context.Context) goworker.Receipt {
	if len(d.actors) == 0 {
		return goworker.Receipt{}
	}
	d.actors = slices.DeleteFunc(d.actors, (*Actor).IsEnding)
	all := goworker.Declaration{Node: d.node.ID.Node, Owner: d.owner}
	for _, a := range d.actors {
		all.Schedules = append(all.Schedules, a.schedules()...)
	}
	receipt, err := d.ask(ctx, &all)
	if err != nil && ctx.Err() == nil && !d.hasFailed {
		d.warn(err.Error())
	}
	d.hasFailed, d.due = err != nil, time.Now()
	if err == nil {
		d.due = d.due.Add(goworker.RedeclareEvery)
	}
	return receipt
}

// ask sends all until it gets an answer, for a few seconds at most.
func (d *declarer) ask(ctx context.Context, all *goworker.Declaration) (goworker.Receipt, error) {
	for timeout := firstDeclareTimeout; ; timeout *= 2 {
		limited, stop := lag.WithTimeout(ctx, timeout)
		receipt, err := all.Send(limited, d.node.Bus, d.realm)
		isLate := err != nil && errors.Is(limited.Err(), context.DeadlineExceeded)
		stop()
		if !isLate || timeout >= lastDeclareTimeout || ctx.Err() != nil {
			return receipt, err
		}
	}
}

func (d *declarer) warn(why string) {
	// Log: No server has accepted the schedules of this node's Go endpoints, and the node keeps trying. A cluster in
	// memory has no schedules.
	d.node.Cfg.Logger.Warn("schedules not declared", slog.String("reason", why))
}
