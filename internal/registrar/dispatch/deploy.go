package dispatch

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// During a deploy, the actors of one name run different code, and only a worker can tell whether a run fits. A run that
// does not fit returns with a mismatch, and remembers that code. Runs with the same mismatches wait in one list, which
// those actors skip. When no other actor is left, and the deploy wait is over, one of them gets the run a last time.
// So it fails with the error of a worker, and the dispatcher need not store an error that may be private.
//
// When two actors with the same hash have returned a run, all with that hash skip it. One is not enough, because a hash
// does not cover the settings of a machine.

// An actorCode is what an actor has last said about its code.
type actorCode struct {
	name, node  string
	code        queue.Code
	isReloading bool
}

// codeKey returns the text for c in [order.Needs].
func codeKey(c queue.Code) string {
	if c.Actor == (identity.UUID{}) {
		return fmt.Sprintf("[%x]", c.Hash)
	}
	return fmt.Sprintf("[%x %d]", c.Actor[:], c.Reloads)
}

// isMismatched reports whether the code c is among mismatched, which is that field of [order.Needs].
func isMismatched(mismatched string, c queue.Code) bool {
	if mismatched == "" {
		return false
	}
	return strings.Contains(mismatched, codeKey(c)) || strings.Contains(mismatched, codeKey(queue.Code{Hash: c.Hash}))
}

// deployNeeds returns the fields Mismatched and Deploy of the needs of a waiting run.
func deployNeeds(w *queue.Waiting) (mismatched string, wait order.DeployWait) {
	var keys []string
	for _, c := range w.Deploy.Mismatched {
		keys = append(keys, codeKey(c))
	}
	slices.Sort(keys)
	switch {
	case w.Deploy.IsWaiting:
		wait = order.Waits
	case !w.Deploy.Until.IsZero():
		wait = order.HasWaited
	case w.Extras().DeployWait > 0:
		wait = order.MayWait
	}
	return strings.Join(keys, ""), wait
}

// undoBegin returns e as it was assigned, if its node has reported it as running before the mismatch in r. Otherwise it
// returns e itself. It writes nothing.
func (s *queueState) undoBegin(e *store.Entry, r queue.Return) *store.Entry {
	a, t := s.assigned.of(r.Run), s.retries.of(r.Run)
	w := cmp.Or(t.request(), r.Mismatch.Waiting)
	isReported := e.IsOpen() && e.Record.Run.Stored && e.Record.Run.Moves == r.Version+queue.ReportVersionStep
	if !isReported || a == nil || w == nil {
		return e
	}
	e = revise(e, -queue.ReportVersionStep)
	run := &e.Record.Run
	run.State, run.Begun = journal.RunQueued, time.Time{}
	run.Kept, run.Attached = false, 0
	run.Progress = nil
	e.Waiting = new(*w)
	e.Waiting.HasSpare, e.Waiting.Cancel = false, s.cancelOfSnoozed(a, run)
	if t.request() == nil { // A node must not name the parts of another request, or a wrong size.
		e.Waiting.Parts, e.Waiting.Size = nil, len(w.Request)
	} else if t.IsHeld {
		e.Restored = true
	}
	return e
}

// isLateMismatch reports whether clients may have seen the run of r as running, and so have left its cancel for its node.
func isLateMismatch(r queue.Return) bool { return r.Mismatch != nil && r.Mismatch.Waiting != nil }

// noteMismatch records m in the returned run e, and begins its deploy wait.
func (s *queueState) noteMismatch(e *store.Entry, m *queue.Mismatch) {
	s.pools.invalidateActors()      // An actor with other code may just have started.
	isLive := make(map[string]bool) // By hash.
	isOther := make(map[identity.UUID]bool)
	for _, a := range s.pools.actorsOf(subqueueOf(&e.Record.Run).Actor) {
		isOther[a.UUID] = a.UUID != m.Code.Actor
		isLive[s.offers.codes[a.UUID].code.Hash] = true
	}
	d, added := &e.Waiting.Deploy, m.Code
	d.Mismatched = slices.DeleteFunc(slices.Clone(d.Mismatched), func(c queue.Code) bool {
		switch {
		case c.Hash != "" && c.Hash == m.Code.Hash && c.Actor != m.Code.Actor:
			added = queue.Code{Hash: c.Hash}
			return true
		case c.Actor == identity.UUID{}:
			return !isLive[c.Hash]
		}
		return !isOther[c.Actor]
	})
	d.Mismatched, d.Reason = append(d.Mismatched, added), fmt.Sprintf("%.*s", queue.MaxMismatchReason, m.Reason)
	s.round.beginDeployWait(e.Waiting, m.Wait)
}

// beginDeployWait lets w wait for that long, unless its wait has begun earlier.
func (rd *round) beginDeployWait(w *queue.Waiting, wait time.Duration) {
	if wait > 0 && w.Deploy.Until.IsZero() {
		allowAlarms(w)
		w.Deploy.Until, w.Deploy.IsWaiting = rd.timeAfter(wait), true
	}
}

// checkDeployWaits handles the runs with a deploy wait whose endpoint all live actors refuse. No node ever gets these
// runs, so their wait begins here, and they fail here after it.
func (s *queueState) checkDeployWaits() {
	for n, refused := range s.offers.refused {
		_, needs := order.Split(n.endpoint)
		if refused.since.IsZero() || needs.Deploy == "" {
			continue
		}
		hasNeed := func(k *order.Kind) bool {
			isDue := !k.IsOnHold && !k.IsNotDue
			return isDue && n == need{order.Subqueue{Actor: k.Actor, Owner: k.Owner()}, k.Wanted()}
		}
		getsLastTry := func(a identity.ActorID) bool { return s.offers.hasMismatched(a.UUID, needs) }
		switch {
		case needs.Deploy == order.MayWait:
			s.beginDeployWaits(s.order.List(hasNeed))
		case needs.Deploy == order.HasWaited && !slices.ContainsFunc(s.pools.actorsOf(n.Actor), getsLastTry):
			s.endAll(s.order.Extract(hasNeed), ending{state: journal.RunFailed, reason: "never begun, and its wait for a deploy is over: " + refused.why})
		}
	}
}

// beginDeployWaits begins the deploy waits of the runs ids, a portion in each round.
func (s *queueState) beginDeployWaits(ids []identity.UUID) {
	if len(ids) == 0 || s.bulk.hasWork() { // The last change may still be under way. Maintenance tries again.
		return
	}
	s.bulk.start(&bulkChange{ids: ids, isInOrder: true, apply: func(e *store.Entry) bool {
		if s.stillWaits(e) {
			s.advance(e, func(w *queue.Waiting) { s.round.beginDeployWait(w, w.Extras().DeployWait) })
		}
		return true
	}})
}

// mayAwaitEndpoint reports whether a is accepted without a check of its endpoint, because a deploy may bring that.
// Clients find out by refusals whether a name is a program or a function, so that holds only for functions.
func (pt *poolTable) mayAwaitEndpoint(a *queue.Add) bool {
	if a.Waiting.Extras().DeployWait <= 0 || strings.HasSuffix(a.Waiting.Endpoint, spread.ProgramSuffix) {
		return false
	}
	subqueue := subqueueOf(&a.Record.Run)
	last := pt.lookup(subqueue.Actor).Pool
	return last.NoPrograms && last.Allows(subqueue.Owner)
}

// noteCode records which code the actor of w runs.
func (ot *offerTable) noteCode(w *queue.Want) {
	if w.Workers == 0 && w.CodeHash == "" { // It only says why runs are not taken.
		return
	}
	if ot.codeOf(w.Actor.UUID) != w.Code() || ot.codes[w.Actor.UUID].isReloading != w.IsReloading {
		ot.codes[w.Actor.UUID] = actorCode{w.Subqueue.Actor, w.Actor.Node.Name, w.Code(), w.IsReloading}
		ot.offerMismatched(w.Subqueue.Actor)
	}
}

// codeOf returns the code of an actor, as far as it is known.
func (ot *offerTable) codeOf(actor identity.UUID) queue.Code {
	return cmp.Or(ot.codes[actor].code, queue.Code{Actor: actor})
}

// noteDeclared forgets the hash of a pool that may have been reloaded. The next offer asks for it.
func (ot *offerTable) noteDeclared(p *queue.Pool) {
	for id, c := range ot.codes {
		if c.name == p.Name && c.node == p.Node {
			c.code.Hash = ""
			ot.codes[id] = c
		}
	}
	ot.offerMismatched(p.Name)
}

// expireCodes forgets the code of actors that are gone.
func (ot *offerTable) expireCodes() {
	maps.DeleteFunc(ot.codes, func(id identity.UUID, c actorCode) bool {
		return !slices.ContainsFunc(ot.pools.actorsOf(c.name), func(a identity.ActorID) bool { return a.UUID == id })
	})
}

// offerMismatched offers the runs with mismatches again to the actors of a name, because their code may have changed.
func (ot *offerTable) offerMismatched(name string) {
	maps.DeleteFunc(ot.refused, func(n need, _ *refusals) bool {
		_, needs := order.Split(n.endpoint)
		return n.Actor == name && needs.Mismatched != ""
	})
}

// hasMismatched reports whether the present code of an actor has returned the runs with these needs.
func (ot *offerTable) hasMismatched(actor identity.UUID, needs order.Needs) bool {
	return isMismatched(needs.Mismatched, ot.codeOf(actor))
}

// awaitsOtherCode reports whether the runs of n must not get their last try yet: their deploy wait lasts, or an actor
// may still take them, however busy it is.
func (ot *offerTable) awaitsOtherCode(n need, needs order.Needs) bool {
	refused := ot.refused[n]
	return needs.Deploy == order.Waits || slices.ContainsFunc(ot.pools.actorsOf(n.Actor), func(a identity.ActorID) bool {
		if ot.full[recipient{n.Subqueue, a.UUID}].isCordoned {
			return false
		}
		if ot.hasMismatched(a.UUID, needs) {
			return ot.codes[a.UUID].isReloading
		}
		return refused == nil || refused.actors[a.UUID].IsZero()
	})
}

// whyMismatched is also shown to clients who may not read errors. The reason of the run has that of the worker.
const whyMismatched = "the code there does not fit its arguments, or lacks its task"

// withDeployWait adds to w until when its run waits for a deploy, if no machine takes it. w may be nil.
func withDeployWait(w *journal.Wait, until time.Time) *journal.Wait {
	if w != nil && w.Cause == journal.WaitNoPool && !until.IsZero() {
		w.Text = fmt.Sprintf("it waits for a deploy until %s, because %s", until.UTC().Format(time.RFC3339), w.Text)
	}
	return w
}
