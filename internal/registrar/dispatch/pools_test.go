package dispatch

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
)

// refuses lets a refuse all that it is offered, for a minute.
func (w *world) refuses(a identity.ActorID) {
	for range 60 {
		w.pass(time.Second)
		for _, o := range w.notice(a).Offers {
			want := queue.Want{Subqueue: o.Subqueue, Actor: a, Lacks: o.Endpoints, Why: "not here"}
			w.ask(&queue.Exchange{Node: a.Node, Wants: []queue.Want{want}})
		}
	}
}

func TestName_Q10ATypoIsRefusedAtTheStart(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.QueueFor = nil
		w.expect(queue.Unknown, start())
		a := w.join("a", "job")
		w.expect(queue.AskNode, start(at("jbo")))
		w.leave(a)
		w.newTerm()
		w.expect(queue.NoEndpoint, start(at("jbo")))
		w.ask(cancels(w.add()))
		w.pass(keepName + time.Hour)
		w.expect(queue.Unknown, start())
	})
}

func TestName_Q10ATypoThatNobodyCouldCheckFailsLater(t *testing.T) {
	inWorld(t, func(w *world) {
		right, wrong := w.add(), w.add(at("jbo"))
		old := w.join("old", "other")
		w.declare(queue.Pool{Node: "new"})
		w.refuses(old)
		w.is(journal.RunQueued, right, wrong)
		w.leave(w.join("new", "job"))
		w.newTerm()
		w.refuses(old)
		w.is(journal.RunQueued, right)
		w.is(journal.RunFailed, wrong)
	})
}

func TestName_Q10RunsWaitForThePoolThatTakesThem(t *testing.T) {
	t.Parallel()
	for name, meanwhile := range map[string]func(*world){
		"it is gone":             func(*world) {},
		"it loads":               func(w *world) { w.declare(queue.Pool{Node: "new"}) },
		"a term begins":          (*world).newTerm,
		"it is gone for days":    func(w *world) { w.pass(time.Hour); w.pass(72 * time.Hour) },
		"the other refuses some": func(w *world) { w.declare(queue.Pool{Node: "old", Endpoints: []string{"job"}, Allow: []string{"bob"}}) },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.leave(w.join("old", "other"))
				pool := w.join("new", "other", "job")
				before := w.add()
				w.leave(pool)
				old := w.join("old", "other")
				meanwhile(w)
				w.refuses(old)
				during := w.add()
				w.expect(queue.AskNode, start(at("jbo")))
				if got := w.status().Queues[0].Unserved; !slices.Equal(got, []string{"not here"}) {
					w.Errorf("the runs wait because of %q, want the refusal", got)
				}
				w.takes(w.join("new", "other", "job"), before, during)
				if got := w.status().Problems(); got != nil {
					w.Errorf("problems are left: %q", got)
				}
			})
		})
	}
}

func TestName_Q10RunsWaitForAnActorThatDeclaresNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		w.add()
		unchecked := w.add()
		a := w.join("new")
		w.ask(wants(a, 1))
		other := w.add(at("other"), checked)
		w.leave(a)
		w.newTerm()
		w.refuses(w.join("old"))
		w.is(journal.RunQueued, unchecked, other)
	})
}

func TestName_Q10RunsOfThePreviousReleaseWait(t *testing.T) {
	inWorld(t, func(w *world) {
		id := w.add()
		old := w.join("old", "other")
		note := w.entries[w.queueState.pools.names["farm"].note.ID].Note
		var known queue.Pool // That release reads and writes only this.
		w.check(queue.Unmarshal(note.Data, &known))
		note.Data = queue.Marshal(known)
		w.newTerm()
		w.refuses(old)
		w.is(journal.RunQueued, id)
		w.declare(queue.Pool{Node: "loading"})
		w.add(at("other"))
	})
}

func TestName_Q10WhatAnUpdateRemovesIsRefused(t *testing.T) {
	inWorld(t, func(w *world) {
		w.leave(w.join("a", "job"))
		w.declare(queue.Pool{Node: "a", Endpoints: []string{"job"}, Allow: []string{"bob"}, Private: true})
		w.expect(queue.NotAllowed, start())
		b := w.join("b", "other")
		id := w.add(by("bob"))
		if !w.entries[id].Waiting.Private {
			w.Error("the run of a private pool that is away is not private")
		}
		w.pass(expireEvery)
		w.pass(2 * keepVariant)
		w.expect(queue.AskNode, start(by("bob")))
		w.refuses(b)
		w.is(journal.RunQueued, id)
	})
}

func TestOffer_aRunWithoutItsEndpointDelaysNoOther(t *testing.T) {
	inWorld(t, func(w *world) {
		w.leave(w.join("new", "job", "render"))
		w.add(at("render"))
		old := w.join("old", "job")
		w.refuses(old)
		id := w.add()
		if got := w.notice(old).Offers; len(got) != 1 || !slices.Equal(got[0].Endpoints, []string{"job"}) {
			w.Errorf("the offers are %+v, want the new run at once", got)
		}
		for range 10 { // Nor does an actor that refuses the runs make this one look worse.
			w.ask(wants(identity.ActorID{Name: "farm"}, 0))
			w.ask(w.ends(w.takes(old, id)[0], journal.RunFailed))
			id = w.add()
		}
	})
}

func TestName_isStoredOnlyIfItIsValidAndHasChanged(t *testing.T) {
	inWorld(t, func(w *world) {
		pool := queue.Pool{Node: "a", Endpoints: []string{"job"}}
		w.declare(pool)
		before := maps.Clone(w.entries)
		w.declare(pool)
		w.ask(queue.Declare{Pools: []queue.Pool{{Node: "nameless"}}})
		if !maps.Equal(before, w.entries) {
			w.Error("a repeated or nameless declaration changes the store")
		}
	})
}

func TestName_Q10IsNotRememberedBeyondTheLimit(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.QueueFor = nil
		pools := make([]queue.Pool, maxNames)
		for i := range pools {
			pools[i].Name = strconv.Itoa(i)
		}
		w.ask(queue.Declare{Pools: pools})
		w.declare(queue.Pool{Endpoints: []string{"job"}})
		w.expect(queue.Unknown, start())
		w.add(checked)
	})
}

func TestName_Q10AnUncheckedStartMakesNoKnownEndpointATypo(t *testing.T) {
	inWorld(t, func(w *world) {
		first, second := w.add(checked), w.add()
		w.refuses(w.join("old"))
		w.is(journal.RunQueued, first, second)
	})
}

func TestName_Q10KeepsItsOnlyDeclarationWhileNoOtherPoolLoads(t *testing.T) {
	inWorld(t, func(w *world) {
		w.leave(w.join("a", "job"))
		w.join("broken")
		w.declare(queue.Pool{Node: "broken"})
		for range 4 * keepNewest / rewriteNameAfter {
			w.pass(rewriteNameAfter / 2)
		}
		w.add()
	})
}

// Clients choose these names, and each change rewrites the whole note.
func TestName_storesNoEndpointOfExcessiveLength(t *testing.T) {
	inWorld(t, func(w *world) {
		w.add()
		before := w.queueState.pools.lookup("farm").Exists
		w.add(at(strings.Repeat("x", maxExists)))
		w.newTerm()
		if got := w.queueState.pools.lookup("farm").Exists; !maps.Equal(got, before) {
			w.Errorf("the store has the endpoints %v, want %v", got, before)
		}
	})
}

func TestName_Q25AScheduleOfAnEntityNeedsOnlyItsKind(t *testing.T) {
	inWorld(t, func(w *world) {
		w.expect(queue.AskNode, putsSchedule("s", cron.Skip, forCart("a")))
		w.add(forCart("b"), checked)
		w.joinHost()
		w.expect(0, putsSchedule("s", cron.Skip, forCart("a")))
	})
}
