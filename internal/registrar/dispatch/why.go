package dispatch

import (
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// This file says why a run waits (Q21). Its entry shows some causes, so any registrar knows these. The dispatcher has
// the others in its memory.

// busyAfter is how long actors must have left offered runs waiting before they count as busy. A free one asks sooner.
const busyAfter = offerEvery

// WhyWaits returns why the run e waits, if its entry shows that. Otherwise it returns a description of the run with
// which to ask the dispatcher. Both are nil if e does not wait in the queue, or is about to change.
func WhyWaits(e *store.Entry, now time.Time) (*journal.Wait, *queue.Waiter) {
	if !isQueued(e) {
		return nil, nil
	}
	r, o := &e.Record.Run, orderOf(e)
	switch {
	case needsLaterRelease(e.Waiting):
		return waitForRelease(e.Waiting), nil
	// The run was restored from a copy that may be outdated, such as a backup.
	case o.IsOnHold:
		return &journal.Wait{Cause: journal.WaitHold, Text: "it is on hold until an operator releases it, because it may have run already"}, nil
	case e.Waiting.Deploy.IsWaiting && lease.IsEntity(r.Actor.Name):
		return waitOfRejected(e), nil
	case e.Waiting.IsDelayed && r.NotBefore.After(now):
		return delayOf(r), nil
	case hasOpenDependency(e):
		return targetOf(r, e.Waiting).wait(), nil
	case isFollower(e):
		text := fmt.Sprintf("it follows run %s, which has the same unique text, and begins when that run has ended or is lost", journal.Short(e.Waiting.Follows))
		return &journal.Wait{Cause: journal.WaitAfter, Run: e.Waiting.Follows, Text: text}, nil
	// The run is still marked as not due, but the dispatcher is about to wake or end it.
	case o.IsNotDue:
		return nil, nil
	}
	waiter := &queue.Waiter{Run: r.ID, Subqueue: subqueueOf(r), Batch: r.Batch, Wanted: o.Wanted(), Until: expiryOf(r).UTC()}
	if d := e.Waiting.Deploy; d.IsWaiting {
		waiter.DeployUntil = d.Until
	}
	return nil, waiter
}

// delayOf returns the explanation for users that the run r, or its retry, is delayed.
func delayOf(r *journal.Run) *journal.Wait {
	w := &journal.Wait{Cause: journal.WaitDelay, Until: r.NotBefore.UTC()}
	w.Text = "it is delayed until " + w.Until.Format(time.RFC3339)
	if earlier := r.Earlier(); len(earlier) > 0 && earlier[len(earlier)-1].State == queue.Snoozed {
		w.Text = "its job has snoozed until " + w.Until.Format(time.RFC3339)
	} else if r.Attempt > 1 {
		w.Text = "its retry is delayed until " + w.Until.Format(time.RFC3339)
	}
	return w
}

// wait returns the explanation for users that a run waits for the end of the run, batch or tree t. A tree is a run with
// its descendants.
func (t target) wait() *journal.Wait {
	w := &journal.Wait{Cause: journal.WaitAfter, Run: t.id, Text: fmt.Sprintf("it begins after %s %s", t.kind, journal.Short(t.id))}
	switch t.kind {
	case ofList:
		w.Run, w.Text = identity.UUID{}, "it begins after a list of runs"
	case ofBatch:
		w.Run, w.Batch = identity.UUID{}, t.id
	case ofTree:
		w.Text = "it begins after the tree of run " + journal.Short(t.id)
	}
	return w
}

// A supply says what the actors of a name do about the runs of a need. Each actor counts once.
type supply struct {
	refusing int    // They lack the endpoint, or do not allow the owner.
	refusal  string // Why.
	avoided  int    // These runs have failed there.
	silent   int    // Their nodes do not answer, or have not yet.
	full     int    // Their nodes are at a limit.
	cordoned int    // Their machines are closed to new work.
	willing  int    // They would take the runs if they had a worker.

	mayLackActors bool // The registrar may not know all actors.
	isBacklogged  bool // They have left offered runs waiting for busyAfter.

	returnBy time.Time // Until when the runs wait for code that is away, or zero.
}

// decideWait explains why a due run does not start, or returns nil if the cause is unknown. Obstacles in its batch or
// its group, whose runs go one at a time, come first, because no free worker would help. Otherwise the supply of
// workers is the cause.
func decideWait(run *queue.Waiter, o order.Obstacles, s supply) *journal.Wait {
	switch {
	case o.IsPaused:
		return &journal.Wait{Cause: journal.WaitPaused, Batch: run.Batch, Text: "batch " + journal.Short(run.Batch) + " is paused"}
	case o.Ahead != identity.UUID{}:
		text := fmt.Sprintf("run %s is ahead of it in the group %.80q", journal.Short(o.Ahead), o.Group)
		return &journal.Wait{Cause: journal.WaitGroup, Run: o.Ahead, Text: text}
	// Limit is set only if the batch has reached it, and Group only if the group blocks the run.
	case o.Limit > 0:
		text := fmt.Sprintf("batch %s is at its limit of %d at once", journal.Short(run.Batch), o.Limit)
		return &journal.Wait{Cause: journal.WaitLimit, Batch: run.Batch, Text: text}
	// No run is ahead, so the group is blocked only briefly, as after a change of leader. That is not reported.
	case o.Group != "":
		return nil
	}
	return withEndOfWait(s.wait(run.Subqueue.Actor), run, s.returnBy)
}

// wait explains why a run that needs only a worker of pool does not get one. It returns nil rather than guess: a
// missing pool is reported only if the registrar knows all actors, and busy workers only after actors were told of runs
// and left them waiting for a while. If some actors are ruled out, the text speaks only of the workers that may take
// the run.
func (s supply) wait(pool string) *journal.Wait {
	because := func(cause, format string, args ...any) *journal.Wait {
		return &journal.Wait{Cause: cause, Pool: pool, Text: fmt.Sprintf(format, args...)}
	}
	// Each actor counts once: it would take the run (willing), its node is at a limit (full), such runs failed there
	// (avoided), its node does not answer (silent), or it rejects the endpoint or the owner (refusing).
	switch isMissing := s.willing+s.full+s.avoided+s.silent == 0; {
	case isMissing && s.mayLackActors:
		return nil
	case isMissing && s.cordoned > 0:
		return because(journal.WaitNoPool, "the machines with the pool %s are cordoned", pool)
	case isMissing && s.refusing > 0:
		return because(journal.WaitNoPool, "no machine with the pool %s takes it: %.200s", pool, s.refusal)
	case isMissing:
		return because(journal.WaitNoPool, "no machine has the pool %s", pool)
	case !s.isBacklogged: // A free worker may be about to ask.
		return nil
	// Without a willing actor, limits are blamed only if some node is full and none is silent, because a silent one may
	// have room.
	case s.willing == 0 && (s.full == 0 || s.silent > 0):
		return nil
	case s.willing == 0:
		return because(journal.WaitLimit, "the machines with the pool %s are at their limit of runs", pool)
	case s.full+s.avoided+s.silent+s.refusing+s.cordoned > 0:
		return because(journal.WaitBusy, "all workers of the pool %s that may take it are busy or starting", pool)
	}
	return because(journal.WaitBusy, "all workers of the pool %s are busy or starting", pool)
}

// explainWaits returns, for each of runs, why it waits, or nil if the cause is unknown or the run no longer waits. The
// supply of workers is computed once for all runs with the same requirements.
func (s *queueState) explainWaits(runs []queue.Waiter) []*journal.Wait {
	// An error means that this registrar may not know all nodes, and so not all actors.
	_, incomplete := s.cfg.Nodes()
	waits, supplies := make([]*journal.Wait, len(runs)), make(map[need]supply)
	for i, run := range runs {
		// The run left the queue after the asker read it.
		if s.assigned.has(run.Run) || s.order.Waiting(run.Subqueue.Actor) == 0 {
			continue
		}
		n := need{order.Subqueue(run.Subqueue), run.Wanted}
		if _, isKnown := supplies[n]; !isKnown {
			supplies[n] = s.offers.supplyOf(n, incomplete != nil)
		}
		waits[i] = decideWait(&run, s.order.Obstacles(run.Run, order.BatchKey{ID: run.Batch, Owner: n.Owner}), supplies[n])
	}
	return waits
}

// supplyOf counts the live actors for the runs with the requirements n, by what keeps each from taking one.
// mayLackActors says that the registrar may not know all actors.
func (ot *offerTable) supplyOf(n need, mayLackActors bool) supply {
	// since is when actors began to leave runs waiting that they were told about, or zero. A free actor asks for a run
	// within busyAfter, so a longer wait means that none is free. refused is nil unless an actor rejected such runs,
	// and has the time of each rejection.
	since, refused := ot.backlogSince[n.Subqueue], ot.refused[n]
	result := supply{mayLackActors: mayLackActors, isBacklogged: !since.IsZero() && ot.round.now.Sub(since) >= busyAfter}
	if len(ot.pools.actorsOf(n.Actor)) > 0 { // Otherwise that time stands still.
		result.returnBy = ot.returnBy(n)
	}
	// n.endpoint encodes the endpoint's name together with further requirements, such as a node to avoid.
	_, needs := order.Split(n.endpoint)
	for _, a := range ot.pools.actorsOf(n.Actor) {
		switch {
		case !ot.pools.isAnswering(a.Node):
			result.silent++
		case ot.hasMismatched(a.UUID, needs):
			result.refusing++
			result.refusal = whyMismatched
		case ot.hasRefused(a.UUID, n):
			result.refusing++
			result.refusal = refused.why
		case ot.full[recipient{n.Subqueue, a.UUID}].isCordoned():
			result.cordoned++
		// A retry avoids the node where it failed. A suspect node fails much more often than others.
		case needs.Avoid != "" && needs.Avoid == a.Node.Name, ot.health.IsSuspect(n.Subqueue, a.Node):
			result.avoided++
		// The actor's node reported that it is at its limit of runs.
		case !ot.full[recipient{n.Subqueue, a.UUID}].at.IsZero():
			result.full++
		default:
			result.willing++
		}
	}
	return result
}
