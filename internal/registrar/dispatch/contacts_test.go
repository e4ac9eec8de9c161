package dispatch

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// sessionOf sends a sign of life from the node of a.
func (w *world) sessionOf(a identity.ActorID) queue.Session {
	return w.ask(&queue.Exchange{Node: a.Node, Seen: new(queue.Position)}).Session
}

func TestAsk_W8_isRepeatedEachSecondOnlyUntilTheBegin(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		run := w.takes(a, w.add())[0]
		wantAsked := func(d time.Duration, want int) {
			w.Helper()
			asked := 0
			for range d / maintainEvery {
				w.pass(maintainEvery)
				if slices.Contains(w.notice(a).Expected, queue.Return{Run: run.ID, Version: run.Moves}) {
					asked++
				}
			}
			if asked != want {
				w.Errorf("the node is asked %d times in %v, want %d", asked, d, want)
			}
		}
		wantAsked(3*maintainEvery, 3)
		w.tells(w.report(run, journal.RunRunning))
		wantAsked(2*AskEvery, 2)
		w.newTerm()
		wantAsked(3*maintainEvery, 1)
	})
}

func TestSession_W9_changesWithTheTermAndAfterAnAbsence(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		first := w.sessionOf(a)
		w.live(time.Minute)
		if got := w.sessionOf(a); got != first || got.Visit == 0 {
			w.Errorf("the session goes from %+v to %+v", first, got)
		}
		w.newTerm()
		second := w.sessionOf(a)
		w.frozen = "a"
		w.live(maintainEvery)
		w.frozen = ""
		w.notice(a)
		w.live(maintainEvery)
		if !w.notice(a).AsksPosition {
			w.Error("a node that is back is not asked")
		}
		if third := w.sessionOf(a); second.Visit == first.Visit || third.Visit == second.Visit || third.Visit == first.Visit {
			w.Errorf("the sessions are %+v, %+v and %+v", first, second, third)
		}
		if got := w.ask(&queue.Exchange{Node: a.Node}).Session; got != (queue.Session{}) {
			w.Errorf("a successor gets the session %+v", got)
		}
	})
}

func TestSession_W9_saysWhetherTheStoreMayHaveGoneBack(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.takes(a, w.add())
		for _, c := range []struct {
			after  string
			change func()
			want   bool
		}{
			{"a new term", w.newTerm, false},
			{"a hold", func() { w.put(store.HoldNote(queue.HoldRestore, time.Now())); w.newTerm() }, true},
			{"a restart", w.restart, true},
		} {
			time.Sleep(time.Second)
			c.change()
			if got := w.sessionOf(a).Rollback != 0; got != c.want {
				w.Errorf("after %s, the node must send its ends: %t", c.after, got)
			}
		}
	})
}

// onlySpeaksForItself gives a new node a run, and leaves its signs of life to the test. isAlive is the registry.
func (w *world) onlySpeaksForItself() (a identity.ActorID, isAlive map[identity.NodeID]bool) {
	a = w.join("a", "job")
	w.begins(a, w.add())
	isAlive = map[identity.NodeID]bool{a.Node: true}
	w.silent, w.cfg.Nodes = a.Node, func() (map[identity.NodeID]bool, error) { return isAlive, nil }
	w.sessionOf(a)
	w.notice(a)
	return a, isAlive
}

// isSilentAfter lets d pass, and checks whether there is a silent node.
func (w *world) isSilentAfter(d time.Duration, want bool) {
	w.Helper()
	w.live(d)
	if got := len(w.status().Silent) > 0; got != want {
		w.Fatalf("after %v more, a node is silent: %t", d, got)
	}
}

func TestSilence_W10_followsUnansweredQuestions(t *testing.T) {
	inWorld(t, func(w *world) {
		a, _ := w.onlySpeaksForItself()
		for _, want := range []bool{false, true} {
			w.live(quietAfter - maintainEvery)
			if got := w.notice(a).AsksPosition; got != want {
				w.Errorf("the node is asked: %t, want %t", got, want)
			}
		}
		w.sessionOf(a)
		w.pass(time.Hour) // The dispatcher has stood still.
		w.isSilentAfter((maxUnanswered-1)*maintainEvery, false)
		w.isSilentAfter(maintainEvery, true)
		w.ask(&queue.Exchange{Node: a.Node}) // A successor sends this.
		w.isSilentAfter(maintainEvery, true)
		w.ask(renews(journal.Run{ID: identity.New(), Node: a.Node}))
		w.isSilentAfter(maintainEvery, false)
	})
}

func TestSilence_W10_followsTheRegistry(t *testing.T) {
	inWorld(t, func(w *world) {
		a, isAlive := w.onlySpeaksForItself()
		isAlive[a.Node] = false
		w.isSilentAfter(maintainEvery, true)
		clear(isAlive)
		w.addsAt(a)
		w.isSilentAfter(registerWithin-maintainEvery, false)
		w.isSilentAfter(maintainEvery, true)
	})
}

func TestSilence_W10_isNotDecidedByAnIncompleteRegistry(t *testing.T) {
	inWorld(t, func(w *world) {
		w.onlySpeaksForItself()
		w.cfg.Nodes = func() (map[identity.NodeID]bool, error) { return nil, errors.New("it has just started") }
		w.isSilentAfter(time.Minute, false)
	})
}

func TestSilence_W10_endsWithAnIncompleteRegistry(t *testing.T) {
	inWorld(t, func(w *world) {
		a, _ := w.onlySpeaksForItself()
		w.isSilentAfter(quietAfter+(maxUnanswered+1)*maintainEvery, true)
		w.cfg.Nodes = func() (map[identity.NodeID]bool, error) { return nil, errors.New("it is cut off") }
		w.isSilentAfter(maintainEvery, true)
		w.sessionOf(a)
		w.isSilentAfter(maintainEvery, false)
	})
}

func TestSilence_W10_losesTheRunsOfANodeThatIsKnownToHaveEnded(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.join("a"), w.join("b")
		late, other := w.addsAt(a), w.addsAt(b)
		w.cfg.HowGone = func(identity.UUID) string { return "has ended" }
		w.silent = a.Node
		w.live(registerWithin)
		w.is(journal.RunLost, late.ID)
		w.is(journal.RunQueued, other.ID)
		w.live(maintainEvery)
		if len(w.queueState.contacts) != 1 || !w.queueState.bulk.isEmpty() {
			w.Errorf("it keeps the contacts %v, or the change of the runs", w.queueState.contacts)
		}
	})
}
