package dispatch

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

func forCart(key string) option {
	return func(a *queue.Add) { a.Record.Run.Actor.Name = "entity:cart:" + key }
}

// joinHost adds a node that has the kind cart.
func (w *world) joinHost() identity.ActorID {
	host := identity.ActorID{Name: "kind:cart", UUID: identity.New(), Node: identity.NodeID{Name: "a", UUID: identity.New()}}
	w.actors = append(w.actors, host)
	w.pass(offerEvery)
	return host
}

func wantsCarts(host identity.ActorID) *queue.Exchange {
	x := wants(host, 10)
	x.Wants[0].Subqueue.Actor = "entity:cart"
	return x
}

func TestEntities_Q25ShareAQueueAndKeepTheirNames(t *testing.T) {
	inWorld(t, func(w *world) {
		w.expect(queue.AskNode, start(forCart("a")))
		first := w.add(forCart("a"), checked)
		w.newTerm()
		w.add(forCart("b")) // The kind is known now, even without a host.
		w.expect(queue.IDReused, start(forCart("b"), withID(first)))
		host := w.joinHost()
		if offers := w.notice(host).Offers; len(offers) != 1 || offers[0].Runs != 2 {
			w.Fatalf("the host has got %+v, want one offer of both runs", offers)
		}
		given := w.ask(wantsCarts(host)).Assigned
		if len(given) != 2 || given[0].Run.Actor.Name != "entity:cart:a" || given[1].Run.Actor.Name != "entity:cart:b" {
			w.Fatalf("the host has got %+v", given)
		}
		w.ask(returns(given[0].Run))
		if early := w.ask(wantsCarts(host)).Assigned; len(early) > 0 {
			w.Fatalf("a returned run has come straight back: %+v", early)
		}
		w.newTerm()
		w.pass(5 * returnPause)
		if again := w.ask(wantsCarts(host)).Assigned; len(again) != 1 || again[0].Run.Actor.Name != "entity:cart:a" {
			w.Fatalf("after the pause, the host has got %+v", again)
		}
	})
}

func TestEntities_aRunThatKeepsReturningPausesLonger(t *testing.T) {
	inWorld(t, func(w *world) {
		id, host := w.add(forCart("a"), checked), w.joinHost()
		for range 200 {
			w.pass(maxReturnPause)
			w.ask(returns(w.ask(wantsCarts(host)).Assigned[0].Run))
		}
		if pause := w.entries[id].Waiting.Pause; pause < maxReturnPause/4 || pause > maxReturnPause {
			w.Errorf("it pauses for %v", pause)
		}
	})
}

func TestEntities_aBlamelessReturnIsNotDelayed(t *testing.T) {
	inWorld(t, func(w *world) {
		w.add(forCart("a"), checked)
		x := returns(w.ask(wantsCarts(w.joinHost())).Assigned[0].Run).(*queue.Exchange)
		x.Returned[0].IsBlameless = true
		w.ask(x)
		if again := w.ask(wantsCarts(w.joinHost())).Assigned; len(again) != 1 {
			w.Fatalf("the next host has got %+v", again)
		}
	})
}

func TestEntities_obeyTheSettingsOfTheirPool(t *testing.T) {
	inWorld(t, func(w *world) {
		w.ask(queue.Declare{Pools: []queue.Pool{{Name: "entity:cart", Allow: []string{"alice"}, Private: true}, {Name: "entity:cart:old"}}})
		w.expect(queue.NotAllowed, start(forCart("a"), by("bob")))
		if id := w.add(forCart("a")); !w.entries[id].Waiting.Private {
			w.Error("the arguments are not private")
		}
		w.pass(time.Hour)
		if w.queueState.pools.isKnown("entity:cart:old") {
			w.Error("the note of a single key is kept")
		}
	})
}

func TestEntities_areReleasedByKeyOrKind(t *testing.T) {
	inWorld(t, func(w *world) {
		for _, key := range []string{"a%2Fb", "c", "d"} {
			id := w.add(forCart(key), checked)
			w.entries[id].Restored = true
		}
		w.newTerm()
		for i, name := range []string{"entity:cart:none", "entity:cart:a/b", "entity:cart"} {
			if got := w.ask(queue.Release{Actor: name}).Count; got != i {
				w.Errorf("%s has released %d runs, want %d", name, got, i)
			}
		}
	})
}
