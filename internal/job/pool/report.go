package pool

import (
	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/process"
)

// A reporter records in a node's journal how workers end.
type reporter struct {
	journal           *journal.Node // nil until the pool has an actor.
	node              *cluster.Node // The same holds for this.
	actor             identity.ActorID
	removeFromJournal func() // Removes the pool from the journal.
}

// ReportAs adds the state of the pool, and how its workers end, to the journal of n until
// Close. actor is the pool's actor on n.
func (p *Pool) ReportAs(actor identity.ActorID, n *cluster.Node) {
	removeFromJournal := n.Internal(door.Key{}).Journal().AddPool(actor.UUID, func() journal.Pool { return p.Stats().report(actor, p.config().Concurrency) }, p.describeWork)
	p.mu.Lock()
	previous := p.reporter.removeFromJournal
	p.reporter = reporter{n.Internal(door.Key{}).Journal(), n, actor, removeFromJournal}
	p.mu.Unlock()
	// After a reload that needed a new actor, remove the old actor's entry from the journal.
	if previous != nil {
		previous()
	}
}

// report returns s as the state of the pool of actor.
func (s Stats) report(actor identity.ActorID, concurrency int) journal.Pool {
	return journal.Pool{
		Actor: actor, Workers: s.Workers, Busy: s.Busy, Idle: s.Idle, Starting: s.Starting, Ending: s.Dying,
		Waiting: s.Queued, Share: s.Queued, Running: s.Running, Concurrency: concurrency,
		Failed: s.Failed, Down: s.Down, Reason: s.NoStorage,
	}
}

// exited records in the journal which steps it took to stop w for the cancel of a job, under that job's context. It
// does nothing if the pool has no journal yet, if no cancel was the cause, or if w ended by itself (Rung is Running).
// The pool's mu is held.
func (t *reporter) exited(w *proc) {
	if t.journal == nil || w.canceledJob == nil || w.exit.Rung == process.Running {
		return
	}
	e := journal.Event{Actor: t.actor, Peer: t.actor, Endpoint: w.canceledJob.endpoint, Trace: journal.TraceID(trace.SpanContextFromContext(w.canceledJob.ctx).TraceID())}
	if state, ok := cluster.Current(w.canceledJob.ctx); ok {
		e.Context = state.Context
		t.journal.AddExit(e, w.exit)
	}
}
