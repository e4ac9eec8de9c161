package dispatch

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

func replacesGroup(a *queue.Add) { a.Record.Run.Group, a.Waiting.Replace = "g", true }

// A groupPast does what has happened in a group before a new term, and returns the run that is next.
type groupPast func(w *world, a identity.ActorID) identity.UUID

// behindRunThatEnds queues a run while another works, which then ends in that state.
func behindRunThatEnds(state string, next option) groupPast {
	return func(w *world, a identity.ActorID) identity.UUID {
		first := w.takes(a, w.add(inGroup))[0]
		id := w.add(next)
		w.ask(w.ends(first, state))
		return id
	}
}

// loseAttempt leaves the group with a run that waits for its retry after a loss.
func (w *world) loseAttempt(a identity.ActorID) identity.UUID {
	id := w.add(inGroup, retries(1, runopt.OnLost))
	lost := w.ends(w.takes(a, id)[0], journal.RunLost)
	lost.Ended[0].Run.Ended = time.Now()
	w.ask(lost)
	w.is(journal.RunQueued, id)
	return id
}

func TestGroup_Q8_goesOnInANewTermIfNothingIsLost(t *testing.T) {
	t.Parallel()
	for name, past := range map[string]groupPast{
		"alone": func(w *world, _ identity.ActorID) identity.UUID { return w.add(inGroup) },
		"in place of waiting runs": func(w *world, _ identity.ActorID) identity.UUID {
			w.round(start(inGroup), start(inGroup), start(replacesGroup))
			return w.add(replacesGroup)
		},
		"returned by its node": func(w *world, a identity.ActorID) identity.UUID {
			id := w.add(inGroup)
			w.ask(returns(w.takes(a, id)[0]))
			return id
		},
		"queued by its predecessor": behindRunThatEnds(journal.RunOK, inGroup),
		"in place of a working run": behindRunThatEnds(journal.RunCanceled, replacesGroup),
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				a := w.join("a", "job")
				next := past(w, a)
				// An Ahead of zero must outlast its encoding.
				var stored *store.Entry
				w.check(store.Unmarshal(store.Marshal(w.entries[next]), &stored))
				w.entries[next] = stored
				w.newTerm()
				w.newTerm()
				w.takes(a, next)
			})
		})
	}
}

func TestGroup_Q8_pausesInANewTermIfARunMayBeLost(t *testing.T) {
	t.Parallel()
	for name, past := range map[string]groupPast{
		"behind a lost run":      behindRunThatEnds(journal.RunLost, inGroup),
		"in place of a lost run": behindRunThatEnds(journal.RunLost, replacesGroup),
		"queued in the pause of an earlier term": func(w *world, a identity.ActorID) identity.UUID {
			behindRunThatEnds(journal.RunLost, inGroup)(w, a)
			w.newTerm()
			return w.add(replacesGroup, func(a *queue.Add) { a.Waiting.Ahead = new(identity.UUID) })
		},
		"behind a run that was canceled after a loss": func(w *world, a identity.ActorID) identity.UUID {
			canceled := behindRunThatEnds(journal.RunLost, inGroup)(w, a)
			next := w.add(inGroup)
			w.ask(cancels(canceled))
			return next
		},
		"in place of the retry of a lost run": func(w *world, a identity.ActorID) identity.UUID {
			w.loseAttempt(a)
			next := w.add(replacesGroup)
			w.takes(a)
			return next
		},
		"behind a run whose retry was canceled": func(w *world, a identity.ActorID) identity.UUID {
			id := w.loseAttempt(a)
			next := w.add(inGroup)
			w.ask(cancels(id))
			return next
		},
		"behind a run that the store has removed": func(w *world, a identity.ActorID) identity.UUID {
			next := behindRunThatEnds(journal.RunLost, inGroup)(w, a)
			delete(w.entries, *w.entries[next].Waiting.Ahead)
			return next
		},
		"passed during an unfinished cancel": func(w *world, a identity.ActorID) identity.UUID {
			batch := identity.New()
			for range 5 * roundRuns {
				w.add(inBatch(batch))
			}
			time.Sleep(time.Second)
			passed := w.add(inGroup, inBatch(batch))
			w.ask(queue.CancelRuns{Cancel: &queue.Cancel{ID: identity.New(), Batch: batch}})
			later := w.add(inGroup)
			if w.entries[later].Waiting.Ahead != nil {
				w.Error("a run claims to know what is ahead of it, although a cancel hides that")
			}
			w.ask(w.ends(w.takes(a, later)[0], journal.RunLost))
			for id, e := range w.entries {
				if e.IsWaiting() && id != passed {
					delete(w.entries, id)
				}
			}
			return passed
		},
		"released from a hold": func(w *world, _ identity.ActorID) identity.UUID {
			id := w.add(inGroup)
			w.backup()()
			w.ask(queue.Release{Run: id})
			return id
		},
		"stored by an earlier release": func(w *world, _ identity.ActorID) identity.UUID {
			id := w.add(inGroup)
			w.entries[id].Waiting.Ahead = nil
			return id
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				a := w.join("a", "job")
				next := past(w, a)
				w.newTerm()
				w.pass(lostPause - maintainEvery)
				w.takes(a)
				w.pass(maintainEvery)
				w.takes(a, next)
			})
		})
	}
}

// A new term keeps this field of all waiting runs in memory while it loads.
func TestGroup_aRunOutsideOfGroupsStoresNothingAboutThem(t *testing.T) {
	inWorld(t, func(w *world) {
		if ahead := w.entries[w.add()].Waiting.Ahead; ahead != nil {
			w.Errorf("the run is stored as waiting behind %v", *ahead)
		}
	})
}
