package dispatch

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// During a deploy, the actors of one name run different code, and only a worker can tell whether a run fits. A run that
// does not fit returns with a mismatch, and remembers that code. Runs with the same mismatches wait in one list, which
// those actors skip. When no other code is left or may return, and the deploy wait is over, one of them gets the run a
// last time. So it fails with the error of a worker, and the dispatcher need not store an error that may be private.
//
// When two actors with the same hash have returned a run, all with that hash skip it. One is not enough, because a hash
// does not cover the settings of a machine.

// codeKey returns the text for c in [order.Needs].
func codeKey(c queue.Code) string {
	if c.Actor == (identity.UUID{}) {
		return "[" + hex.EncodeToString([]byte(c.Hash)) + "]"
	}
	return "[" + hex.EncodeToString(c.Actor[:]) + " " + strconv.Itoa(c.Reloads) + "]"
}

// withoutHash returns a value that is equal for the codes with the same [codeKey]. A hash remains if it is all that c has.
func withoutHash(c queue.Code) queue.Code {
	if c.Actor != (identity.UUID{}) {
		c.Hash = ""
	}
	return c
}

// isMismatched reports whether the code c is among mismatched, which is that field of [order.Needs].
func isMismatched(mismatched string, c queue.Code) bool {
	if mismatched == "" {
		return false
	}
	return strings.Contains(mismatched, codeKey(queue.Code{Hash: c.Hash})) || strings.Contains(mismatched, codeKey(c))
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
	case w.Deploy.HasWaited():
		wait = order.HasWaited
	case w.DeployWait() > 0:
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
	e.Waiting.Cancel = nil
	e.Cancel = s.cancelOfAssigned(a)
	if t.request() == nil { // A node must not name the parts of another request, or a wrong size.
		e.Waiting.Parts, e.Waiting.Size = nil, len(w.Request)
	} else if t.IsHeld {
		e.Restored = true
	}
	return e
}

// noteMismatch records m in the returned run e, and begins its deploy wait.
func (s *queueState) noteMismatch(e *store.Entry, m *queue.Mismatch) {
	e.Waiting.Deploy.Reason = fmt.Sprintf("%.*s", queue.MaxMismatchReason, m.Reason)
	s.round.beginDeployWait(e.Waiting, m.Wait)
	if lease.IsEntity(e.Record.Run.Actor.Name) {
		s.round.delayRejected(e, m.Wait)
		return
	}
	s.pools.invalidateActors() // An actor with other code may just have started.
	name := subqueueOf(&e.Record.Run).Actor
	isHad := func(c queue.Code) bool { // What the run says about other code is dropped.
		key := withoutHash(c)
		isGone := func(g *actorCode) bool { return withoutHash(g.code) == key || versionOf(g.code) == key }
		isLive := func(a identity.ActorID) bool {
			return a.UUID == c.Actor && a.UUID != m.Code.Actor || versionOf(s.offers.codeOf(a.UUID)) == key
		}
		return slices.ContainsFunc(s.pools.actorsOf(name), isLive) || slices.ContainsFunc(s.offers.codes.goneOf(name), isGone)
	}
	d, added := &e.Waiting.Deploy, m.Code
	d.Mismatched = slices.DeleteFunc(slices.Clone(d.Mismatched), func(c queue.Code) bool {
		switch {
		case c.Hash != "" && c.Hash == m.Code.Hash && c.Actor != m.Code.Actor:
			added = queue.Code{Hash: c.Hash}
			return true
		case withoutHash(c) == withoutHash(m.Code):
			return true
		}
		return !isHad(c)
	})
	d.Mismatched = append(d.Mismatched, added)
}

// beginDeployWait lets w wait for that long, unless its wait has begun earlier.
func (rd *round) beginDeployWait(w *queue.Waiting, wait time.Duration) {
	if wait > 0 && w.Deploy.Until.IsZero() {
		allowAlarms(w)
		w.Deploy.Until, w.Deploy.IsWaiting = rd.timeAfter(wait), true
	}
}

// noteLoadedWait notes the deploy wait of e, which the term has found in the store. An outage of the servers may have
// used it up, so it lasts until the machines have had time to return.
func (s *queueState) noteLoadedWait(e *store.Entry) {
	if !e.Waiting.Deploy.IsWaiting {
		return
	}
	if returnBy := s.round.timeAfter(keepCode); e.Waiting.Deploy.Until.Before(returnBy) {
		s.longerWaits[e.ID()] = returnBy
	}
}

// endDeployWait ends the deploy wait of e, whose time has come, unless this term prolongs it.
func (s *queueState) endDeployWait(e *store.Entry) {
	returnBy := s.longerWaits[e.ID()]
	delete(s.longerWaits, e.ID())
	s.advance(e, func(w *queue.Waiting) {
		if returnBy.After(s.round.now) {
			w.Deploy.Until = returnBy
		} else {
			w.Deploy.IsWaiting = false
		}
	})
}

// checkDeployWaits handles the runs with a deploy wait whose endpoint all live actors refuse, and none has ever had. No
// node gets these runs, so their wait begins here, and they fail here after it.
func (s *queueState) checkDeployWaits() {
	for n, refused := range s.offers.refused {
		_, needs := order.Split(n.endpoint)
		isUnknown := needs.Mismatched == "" && !s.pools.hasHad(n)
		if refused.since.IsZero() || !isUnknown {
			continue
		}
		hasNeed := func(k *order.Kind) bool {
			isDue := !k.IsOnHold && !k.IsNotDue
			return isDue && n == need{order.Subqueue{Actor: k.Actor, Owner: k.Owner()}, k.Wanted()}
		}
		switch {
		case needs.Deploy == order.MayWait:
			s.beginDeployWaits(s.order.List(hasNeed))
		case needs.Deploy == order.HasWaited && s.offers.isRefusedForGood(n):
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
			s.advance(e, func(w *queue.Waiting) { s.round.beginDeployWait(w, w.DeployWait()) })
		}
		return true
	}})
}

// mayAwaitEndpoint reports whether a is accepted without a check of its endpoint, because a deploy may bring that. A
// live actor is asked first unless it is a pool of functions: it may have the endpoint, or other programs than it declared.
func (pt *poolTable) mayAwaitEndpoint(a *queue.Add) bool {
	subqueue := subqueueOf(&a.Record.Run)
	d := pt.lookup(subqueue.Actor)
	if a.Waiting.DeployWait() <= 0 || !pt.isKnown(subqueue.Actor) || !d.Allows(subqueue.Owner) {
		return false
	}
	needsNode := !d.NoPrograms && len(pt.actorsOf(subqueue.Actor)) > 0
	return !needsNode && queue.MayAwait(subqueue.Actor, a.Waiting.Endpoint, d.knownEndpoints())
}

// noteCode records which code the actor of w runs.
func (ot *offerTable) noteCode(w *queue.Want) {
	if ot.codes.noteWant(w) {
		ot.offerMismatched(w.Subqueue.Actor)
	}
}

// codeOf returns the code of an actor, as far as it is known.
func (ot *offerTable) codeOf(actor identity.UUID) queue.Code { return ot.codes.of(actor).code }

// noteDeclared handles the declaration of a pool, whose code may have changed.
func (ot *offerTable) noteDeclared(p *queue.Pool) {
	ot.codes.noteDeclared(p)
	ot.offerMismatched(p.Name)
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

// awaitsOtherCode reports whether the runs of n must not get their last try yet: their deploy wait lasts, an actor
// may still take them, however busy it is, or other code may return.
//
// Each actor asks this again and again, and an answer takes a look at all actors. So a yes holds until the actors are next
// refreshed. A no is never kept, because it lets a run fail.
func (ot *offerTable) awaitsOtherCode(n need, needs order.Needs) bool {
	ot.codes.update()
	if needs.Deploy == order.Waits || ot.codes.isAwaited[n] {
		return true
	}
	mayTake := func(a identity.ActorID) bool {
		if ot.full[recipient{n.Subqueue, a.UUID}].isCordoned() {
			return false
		}
		if ot.hasMismatched(a.UUID, needs) {
			return ot.codes.of(a.UUID).isReloading
		}
		return !ot.hasRefused(a.UUID, n)
	}
	ot.codes.isAwaited[n] = slices.ContainsFunc(ot.pools.actorsOf(n.Actor), mayTake) || !ot.otherCodeUntil(n).IsZero()
	return ot.codes.isAwaited[n]
}

func (ot *offerTable) hasRefused(actor identity.UUID, n need) bool {
	return ot.refused[n] != nil && !ot.refused[n].actors[actor].IsZero()
}

// otherCodeUntil returns until when the runs of n wait for code that has gone or is cordoned, or zero. Code does not count if
// it has rejected them, or if an actor that can answer for it is there.
func (ot *offerTable) otherCodeUntil(n need) (last time.Time) {
	_, needs := order.Split(n.endpoint)
	away := slices.Clone(ot.codes.goneOf(n.Actor))
	isAnswered := make(map[queue.Code]bool) // By actors and by hashes.
	answer := func(c queue.Code) { isAnswered[withoutHash(c)], isAnswered[versionOf(c)] = true, true }
	for _, a := range ot.pools.actorsOf(n.Actor) {
		c, full := ot.codeOf(a.UUID), ot.full[recipient{n.Subqueue, a.UUID}]
		if full.isCordoned() && !ot.hasRefused(a.UUID, n) {
			away = append(away, &actorCode{code: c, until: full.cordonedSince.Add(keepCode)})
		} else {
			answer(c)
		}
	}
	for _, c := range away {
		if isMismatched(needs.Mismatched, c.code) {
			answer(c.code)
		}
	}
	for _, c := range away {
		if !isAnswered[versionOf(c.code)] && !ot.round.hasCome(c.until) && c.until.After(last) {
			last = c.until
		}
	}
	return last
}

// isRefusedForGood reports whether all live actors have refused n for refusalTimeout, and no other may bring its endpoint.
func (ot *offerTable) isRefusedForGood(n need) bool {
	return ot.round.now.Sub(ot.refused[n].since) >= refusalTimeout && !ot.mayRegainEndpoint(n)
}

// mayRegainEndpoint reports whether code that is away may have the endpoint of n, although no actor is known to have had
// it. A pool would have declared it, but a Go actor declares nothing.
func (ot *offerTable) mayRegainEndpoint(n need) bool {
	return ot.pools.lookup(n.Actor).Variants == nil && !ot.otherCodeUntil(n).IsZero()
}

// returnBy returns until when the runs of n, which the live actors refuse, are spared for code that is away. It is zero
// for runs that do not fail then.
func (ot *offerTable) returnBy(n need) time.Time {
	_, needs := order.Split(n.endpoint)
	getsLastTry := slices.ContainsFunc(ot.pools.actorsOf(n.Actor), func(a identity.ActorID) bool { return ot.hasMismatched(a.UUID, needs) })
	if getsLastTry || !ot.pools.hasHad(n) && ot.mayRegainEndpoint(n) {
		return ot.otherCodeUntil(n)
	}
	return time.Time{}
}

// whyMismatched is also shown to clients who may not read errors. The reason of the run has that of the worker.
const whyMismatched = "the code there does not fit its arguments, or lacks its task"

// withEndOfWait adds to w until when run waits, if no machine takes it. returnBy is the end of the wait for code that is
// away. w may be nil.
func withEndOfWait(w *journal.Wait, run *queue.Waiter, returnBy time.Time) *journal.Wait {
	if w == nil || w.Cause != journal.WaitNoPool {
		return w
	}
	until := run.DeployUntil
	if returnBy.After(until) {
		until = returnBy
		w.Text += "; a machine with other code is starting, or may return"
	}
	if !until.IsZero() {
		w.Text = fmt.Sprintf("it waits for a deploy until %s, because %s", until.UTC().Format(time.RFC3339), w.Text)
	} else if !run.Until.IsZero() {
		w.Text += "; it waits until " + run.Until.UTC().Format(time.RFC3339) + " at most"
	}
	return w
}
