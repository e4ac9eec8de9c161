package dispatch

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// calling names the function in the record, too, as clients do.
func calling(function string) option {
	return func(a *queue.Add) { a.Waiting.Endpoint, a.Record.Run.Endpoint = function, function }
}

// bornNow gives a run an id with the time of the bubble. That of a new id may be later, because tests share the generator.
func bornNow(a *queue.Add) {
	now := store.FirstID(time.Now())
	copy(a.Record.Run.ID[:6], now[:])
}

// rowOf returns the figures of a function, and whether s lists it.
func rowOf(s *queue.Status, actor, function string) (queue.FunctionQueue, bool) {
	for _, q := range s.Queues {
		for _, f := range q.Functions {
			if q.Actor == actor && f.Function == function {
				return f, true
			}
		}
	}
	return queue.FunctionQueue{Function: function}, false
}

// counts checks the figures of a function.
func (w *world) counts(actor string, want queue.FunctionQueue) {
	w.Helper()
	got, isListed := rowOf(w.status(), actor, want.Function)
	if diff := cmp.Diff(want, got, cmpopts.EquateApproxTime(time.Millisecond)); diff != "" || !isListed {
		w.Errorf("%s/%s is listed: %t (-want +got):\n%s", actor, want.Function, isListed, diff)
	}
}

// addEach queues n runs in one round, and gives them no chance to fail as typos.
func (w *world) addEach(n int, options func(i int) []option) {
	starts := make([]queue.Request, n)
	for i := range starts {
		starts[i] = start(append(options(i), checked)...)
	}
	w.round(starts...)
}

func TestFunctions_haveTheirOwnDepthAndAge(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job", "mail", "idle")
		first := w.add(calling("job"), bornNow)
		time.Sleep(time.Minute)
		w.add(calling("mail"), withPlan(queue.Plan{Delay: time.Hour}))
		second := w.add(calling("job"), bornNow)
		time.Sleep(time.Minute)
		mail := w.add(calling("mail"), by("bob"), bornNow)
		w.counts("farm", queue.FunctionQueue{Function: "job", Waiting: 2, Ready: 2, Oldest: identity.Born(first), OldestReady: identity.Born(first)})
		w.counts("farm", queue.FunctionQueue{Function: "mail", Waiting: 2, Ready: 1, Later: 1, Oldest: identity.Born(mail), OldestReady: identity.Born(mail)})
		for _, r := range w.takes(a, first, second) {
			w.tells(w.report(r, journal.RunRunning))
		}
		w.counts("farm", queue.FunctionQueue{Function: "job", Running: 2})
		w.newTerm()
		w.counts("farm", queue.FunctionQueue{Function: "job", Running: 2})
		if got := w.status().Queues[0].Functions; len(got) != 3 || got[0] != (queue.FunctionQueue{Function: "idle"}) {
			w.Errorf("the functions are %+v, want all three that the pool has declared", got)
		}
	})
}

func TestFunctions_ageOfReadyRunsLeavesOutOtherWaits(t *testing.T) {
	inWorld(t, func(w *world) {
		a, batch := w.join("a", "job"), identity.New()
		first := w.add(inGroup)
		w.takes(a, first)
		behind := w.add(inGroup, bornNow)
		time.Sleep(time.Second)
		w.add(after(first, queue.Plan{}))
		w.add(withPlan(queue.Plan{Delay: time.Hour}))
		w.add(inBatch(batch))
		w.expect(0, &queue.BatchChange{ID: batch, Paused: new(true)})
		want := queue.FunctionQueue{Function: "job", Waiting: 4, Later: 2, Running: 1, Oldest: identity.Born(behind)}
		w.counts("farm", want)
		time.Sleep(time.Second)
		want.OldestReady = identity.Born(w.add(bornNow))
		want.Waiting, want.Ready = 5, 1
		w.counts("farm", want)
	})
}

// waitsSince checks since when the oldest ready run of farm/job has needed only a worker.
func (w *world) waitsSince(want time.Time) {
	w.Helper()
	if f, _ := rowOf(w.status(), "farm", "job"); !cmp.Equal(f.OldestReady, want, cmpopts.EquateApproxTime(time.Millisecond)) {
		w.Errorf("a run is ready since %v, want %v", f.OldestReady, want)
	}
}

func TestFunctions_ageOfReadyRunsBeginsWhenNothingElseHoldsThemUp(t *testing.T) {
	batch := identity.New()
	behindAnother := func(w *world, o option) func() {
		a := w.join("a", "job")
		first := w.takes(a, w.add(o))[0]
		w.add(o, bornNow)
		return func() { w.ask(w.ends(first, journal.RunOK)) }
	}
	for name, holdUp := range map[string]func(*world) (free func()){
		"group": func(w *world) func() { return behindAnother(w, inGroup) },
		"limit": func(w *world) func() {
			return behindAnother(w, func(a *queue.Add) { a.Record.Run.Batch, a.Waiting.AtOnce = batch, 1 })
		},
		"pause": func(w *world) func() {
			w.add(inBatch(batch), bornNow)
			w.expect(0, &queue.BatchChange{ID: batch, Paused: new(true)})
			return func() { w.expect(0, &queue.BatchChange{ID: batch, Paused: new(false)}) }
		},
		"hold": func(w *world) func() {
			w.add(bornNow)
			time.Sleep(time.Second)
			w.put(store.HoldNote(queue.HoldRollback, time.Now()))
			w.newTerm()
			w.hasHeld(1, queue.HoldRollback)
			return func() { w.ask(queue.Release{}) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				free := holdUp(w)
				time.Sleep(time.Hour)
				w.waitsSince(time.Time{})
				free()
				freed := time.Now()
				time.Sleep(time.Minute)
				w.waitsSince(freed)
			})
		})
	}
}

func TestFunctions_ageOfReadyRunsIsNotHiddenByABusyGroupOrANewDispatcher(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		first := w.takes(a, w.add(inGroup))[0]
		w.add(inGroup, bornNow)
		time.Sleep(time.Second)
		starved := identity.Born(w.add(bornNow))
		time.Sleep(time.Hour)
		w.newTerm()
		w.ask(w.ends(first, journal.RunOK))
		w.waitsSince(starved)
	})
}

func TestFunctions_areLeftOutOfSamples(t *testing.T) {
	inWorld(t, func(w *world) {
		w.add()
		if s := w.ask(queue.StatusQuery{IsSample: true}).Status; s.Queues[0].Functions != nil {
			w.Errorf("a sample has functions: %+v", s)
		}
	})
}

func TestFunctions_stayListedWhenTheirRunsAreGone(t *testing.T) {
	inWorld(t, func(w *world) {
		w.ask(cancels(w.add(at("convert:exec"), checked)))
		w.newTerm()
		if got := w.status().Queues[0].Functions; !cmp.Equal(got, []queue.FunctionQueue{{Function: "convert"}}) {
			w.Errorf("the functions are %+v, want an idle convert", got)
		}
	})
}

func TestFunctions_thatMayNotExistAreListedOnlyWithRuns(t *testing.T) {
	inWorld(t, func(w *world) {
		w.join("a", "job")
		w.ask(cancels(w.add(calling("typo"), checked)))
		w.add(forCart("a"), calling("add"), checked)
		w.add(forCart("b"), calling("typo"), checked)
		if got := w.status().Queues[0].Functions; len(got) != 2 {
			w.Errorf("the functions with runs are %+v, want both", got)
		}
		x := wantsCarts(w.joinHost())
		x.Wants[0].Endpoints = []string{"add", "typo"}
		for _, given := range w.ask(x).Assigned {
			w.ask(w.ends(given.Run, map[string]string{"add": journal.RunOK, "typo": journal.RunFailed}[given.Run.Endpoint]))
		}
		for i, want := range []string{"add", "job"} {
			if q := w.status().Queues[i]; !cmp.Equal(q.Functions, []queue.FunctionQueue{{Function: want}}) {
				w.Errorf("%s has the functions %+v, want an idle %s", q.Actor, q.Functions, want)
			}
		}
	})
}

func TestFunctions_countAllEntitiesOfAKindTogether(t *testing.T) {
	inWorld(t, func(w *world) {
		w.addEach(200, func(i int) []option { return []option{forCart(fmt.Sprint(i))} })
		s := w.status()
		if len(s.Queues) != 2 || s.Queues[0].Actor != "entity:cart" || len(s.Queues[0].Functions) != 1 {
			w.Fatalf("the queues are %+v, want farm and one for the kind", s.Queues)
		}
		if got, _ := rowOf(s, "entity:cart", "job"); got.Waiting != 200 {
			w.Errorf("got %+v, want the runs of all keys", got)
		}
	})
}

// A smallBus has the payload limit of a test.
type smallBus struct {
	journal.Bus
	maxPayload int
}

func (b smallBus) MaxPayload() int { return b.maxPayload }

func TestFunctions_areBoundedDespiteTypos(t *testing.T) {
	inWorld(t, func(w *world) {
		const typos = maxFunctions + 200
		w.join("a", "job", "unused")
		w.add(forCart("a"), checked)
		w.add(at("line\nbreak"), checked)
		w.add(at(strings.Repeat("long", 100)), checked)
		w.addEach(typos, func(i int) []option { return []option{at(fmt.Sprint("a-typo-", i))} })
		for _, maxPayload := range []int{1 << 20, 400} {
			w.cfg.Bus = smallBus{w.cfg.Bus, maxPayload}
			s := w.status()
			farm, waiting := s.Queues[1].Functions, 0
			for _, f := range farm {
				waiting += f.Waiting
			}
			if len(farm) >= maxFunctions || len(farm) < maxFunctions/2 || waiting != typos+2 {
				w.Fatalf("with a max_payload of %d, %d rows count %d runs, want %d", maxPayload, len(farm), waiting, typos+2)
			}
			if rest := farm[len(farm)-1]; rest.Function != queue.OtherFunctions || rest.OldestReady.IsZero() {
				w.Errorf("the last row is %+v, want the rest with its age", rest)
			}
			w.counts("farm", queue.FunctionQueue{Function: "unused"})
			if f, _ := rowOf(s, "entity:cart", "job"); f.Waiting != 1 {
				w.Errorf("typos have displaced the function of another name: %+v", f)
			}
			if f, isListed := rowOf(s, "farm", "line\nbreak"); isListed {
				w.Errorf("a function without a row has the figures %+v", f)
			}
		}
	})
}
