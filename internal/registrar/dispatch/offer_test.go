package dispatch

import (
	"maps"
	"strconv"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// countOffers takes the last notices of all nodes, and counts their offers.
func (w *world) countOffers() (n int) {
	for _, a := range w.actors {
		n += len(w.notice(a).Offers)
	}
	return n
}

func TestOffer_ofOneRunGoesToAFewActorsFirst(t *testing.T) {
	inWorld(t, func(w *world) {
		for i := range 2 * firstOffers {
			w.join(strconv.Itoa(i), "job")
		}
		w.add()
		if got := w.countOffers(); got != firstOffers {
			w.Errorf("%d actors are told at once, want %d", got, firstOffers)
		}
		w.pass(maintainEvery)
		if got := w.countOffers(); got != len(w.actors) {
			w.Errorf("%d actors are told a second later, want all %d", got, len(w.actors))
		}
	})
}

func TestOffer_thatDoesNotFitFollowsInTheNextNotice(t *testing.T) {
	inWorld(t, func(w *world) {
		for i := range maxOffers + 1 {
			w.add(by("owner" + strconv.Itoa(i)))
		}
		w.join("a")
		first := w.countOffers()
		w.pass(offerEvery)
		if second := w.countOffers(); first != maxOffers || second != 1 {
			w.Errorf("the notices have %d and %d offers, want %d and 1", first, second, maxOffers)
		}
	})
}

func TestOffer_Q14OfARetrySkipsTheNodeThatFailed(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.join("a", "job"), w.join("b", "job")
		w.ask(w.ends(w.begins(a, w.add(retries(1, 0))), journal.RunFailed))
		clear(w.sent)
		w.pass(3 * time.Second)
		if failed, other := w.notice(a).Offers, w.notice(b).Offers; len(failed) != 0 || len(other) != 1 {
			w.Errorf("the node that failed is offered %+v, and the other %+v", failed, other)
		}
	})
}

func TestOffer_forANodeThatTakesNoRunsWaitsForAProxy(t *testing.T) {
	inWorld(t, func(w *world) {
		takers := make(map[identity.NodeID]bool)
		w.cfg.Takers = func() map[identity.NodeID]bool { return maps.Clone(takers) }
		a := w.join("library")
		takers[a.Node] = false
		w.pass(maintainEvery)
		w.add(checked)
		proxy := identity.ActorID{Node: identity.NodeID{Name: "proxy", UUID: identity.New()}}
		takers[proxy.Node] = true
		w.pass(offerEvery)
		if got := w.notice(proxy).Offers; len(got) != 1 || got[0].Actor != a {
			w.Errorf("the proxy is offered %+v, want the run for %v", got, a)
		}
	})
}

func TestOffer_aNodeThatWasStartingTakesItsOwnRuns(t *testing.T) {
	inWorld(t, func(w *world) {
		a, proxy := w.join("starting", "job"), identity.NodeID{Name: "proxy", UUID: identity.New()}
		takers := map[identity.NodeID]bool{a.Node: false, proxy: true}
		w.cfg.Takers = func() map[identity.NodeID]bool { return maps.Clone(takers) }
		w.pass(maintainEvery)
		id := w.add(checked)
		if len(w.notice(a).Offers) == 0 {
			w.Error("only the proxy is offered the run")
		}
		takers[a.Node] = true
		w.pass(maintainEvery)
		x := wants(a, 1)
		x.Node = proxy
		if got := w.ask(x); len(got.Assigned) > 0 || got.Left[0] > 0 {
			w.Errorf("the proxy gets %d runs, and is told of %d more", len(got.Assigned), got.Left[0])
		}
		w.takes(a, id)
	})
}

func TestOffer_aBurstOfRunsSharesOneSearchOfTheRegistry(t *testing.T) {
	inWorld(t, func(w *world) {
		a, searches := w.join("a", "job"), 0
		w.cfg.Actors = func(func(identity.ActorID) bool) []identity.ActorID {
			searches++
			return w.actors
		}
		time.Sleep(offerEvery)
		for range 5 {
			w.finishes(a, w.add())
		}
		if searches != 1 {
			w.Errorf("the registry is searched %d times, want once", searches)
		}
	})
}
