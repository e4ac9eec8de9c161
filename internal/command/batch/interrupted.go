package batch

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/journal"
)

// This file finds out what has become of the starts that earlier commands have sent without an answer. A start is
// the request that queues a run. Its job must be queued again if it has no run, and must never get two.

// askCluster finds out what has become of the jobs that earlier commands have submitted. A job without a run keeps its
// run's id if it can (p.sameID), so that a late start makes no second run. For the others, if mayWait is set, it waits
// until no start can arrive any more, and asks again.
func (p *plan) askCluster(ctx context.Context, c remote.Cluster, mayWait bool) error {
	wait := min(remote.LateStart, remote.LateStart-time.Since(p.lastWrite))
	if err := p.findRuns(ctx, c); err != nil {
		return err
	}
	p.sameID = make(map[key]bool)
	others := 0
	for _, t := range p.tasks {
		if !p.missing[t.key] {
			continue
		}
		if id := p.runOf(t.key); p.cfg.Job.Detach && id != (identity.UUID{}) && time.Since(identity.Born(id)) < remote.MaxRunIDAge {
			p.sameID[t.key] = true
		} else {
			others++
		}
	}
	mayStillArrive := others > 0 && wait > 0
	if !mayStillArrive || !mayWait || p.cfg.RerunUnknown {
		return nil
	}
	fmt.Fprintf(p.cfg.Stderr, "waiting %v for %s that an earlier command may have sent\n", wait.Round(time.Second), jobs(others))
	if err := sleep.For(ctx, wait); err != nil {
		return err
	}
	return p.findRuns(ctx, c)
}

// findRuns lists the earlier runs in p.lists, and notes in p.missing the jobs whose starts have left no run. It also
// replaces failed runs with those that repeat them.
func (p *plan) findRuns(ctx context.Context, c remote.Cluster) (err error) {
	if p.lists, err = p.before.settle(ctx, c); err != nil {
		return err
	}
	p.missing = make(map[key]bool)
	for batch := range p.lists {
		lacking := p.lacking(ctx, c, batch)
		if len(lacking) == 0 {
			continue
		}
		history, err := c.List(ctx, journal.RunQuery{Batch: batch, Limit: 1})
		if err != nil {
			return remote.ExplainRun(err)
		}
		for _, k := range lacking { // The history may have dropped an older run.
			p.missing[k] = identity.Born(cmp.Or(p.runOf(k), batch)).After(history.Oldest)
		}
	}
	p.followed = append(p.followed, p.before.followRepeats(p.lists)...)
	return nil
}

// lacking returns the jobs with interrupted starts for which batch has no run, and adds those that have one to
// p.followed. It returns none if the history has lost other runs of the batch, as after a restore.
func (p *plan) lacking(ctx context.Context, c remote.Cluster, batch identity.UUID) (named []key) {
	var unnamed []key
	for k, s := range p.before.submitted {
		if s.batch != batch {
			continue
		}
		_, isListed := p.lists[batch][s.run]
		switch _, isSending := p.before.sending[k]; {
		case s.run == identity.UUID{}:
			unnamed = append(unnamed, k)
		case isSending && isListed:
			p.followed = append(p.followed, k)
		case isSending:
			named = append(named, k)
		case !isListed:
			return nil
		}
	}
	return append(named, p.adoptRuns(ctx, c, batch, unnamed)...)
}
