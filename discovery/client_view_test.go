package discovery

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// viewStart is when the tests of views begin.
var viewStart = time.Unix(1_000_000_000, 0)

func aNode(name string) identity.NodeID { return identity.NodeID{Name: name, UUID: identity.New()} }

func anEntry(name string, node identity.NodeID, registered int64) Entry {
	return Entry{Actor: identity.ActorID{Name: name, UUID: identity.New(), Node: node}, Registered: time.Unix(registered, 0)}
}

// answer stores a registrar's answer for the name in v.
func answer(v *view, now time.Time, name string, found ...Entry) *cachedName {
	k, _ := v.entry(now, name)
	v.storeAnswer(now, now, k, k.version, found, 0)
	return k
}

func wantBest(t *testing.T, when string, v *view, now time.Time, name string, want Entry) {
	t.Helper()
	if got, ok := v.best(now, name); !ok || !got.Equal(want.Actor) {
		t.Errorf("%s: best = %v, %t, want %v", when, got, ok, want.Actor)
	}
}

func wantNoBest(t *testing.T, when string, v *view, now time.Time, name string) {
	t.Helper()
	if got, ok := v.best(now, name); ok {
		t.Errorf("%s: best = %v, want that a registrar is asked", when, got)
	}
}

// opOf is the inverse of [op.Entry].
func opOf(e Entry) *op {
	return &op{Seq: e.Seq, Actor: e.Actor.UUID, Name: e.Actor.Name, Endpoints: e.Endpoints, Registered: e.Registered.UnixNano()}
}

func TestView_ownNamesakesEndInAnyOrder(t *testing.T) {
	t.Parallel()
	here := aNode("here")
	entries := []Entry{anEntry("bob", here, 1), anEntry("bob", here, 2), anEntry("bob", here, 3)}
	for _, order := range [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
		v, want := newView(here), distinct(slices.Clone(entries))
		for _, e := range entries {
			v.put(opOf(e))
		}
		for _, i := range order {
			v.drop(entries[i].Actor.UUID)
			want = slices.DeleteFunc(want, func(e Entry) bool { return e.Actor == entries[i].Actor })
			if got := v.all("bob", nil); !slices.EqualFunc(got, want, func(a, b Entry) bool { return a.Actor == b.Actor }) {
				t.Errorf("order %v, after %d: all = %v, want %v", order, i, got, want)
			}
		}
	}
}

func TestView_A14_newestOfOwnAndOthers(t *testing.T) {
	here, there := aNode("here"), aNode("there")
	v := newView(here)
	first := anEntry("bob", here, 1)
	second := anEntry("bob", there, 2)
	third := anEntry("bob", here, 3)
	fourth := anEntry("bob", there, 4)
	v.put(opOf(first))
	wantNoBest(t, "before a registrar was asked", &v, viewStart, "bob")
	answer(&v, viewStart, "bob", second)
	wantBest(t, "one of each", &v, viewStart, "bob", second)
	v.put(opOf(third))
	wantBest(t, "an own one comes", &v, viewStart, "bob", third)
	answer(&v, viewStart, "bob", fourth, second)
	wantBest(t, "another comes", &v, viewStart, "bob", fourth)
	var all []identity.ActorID
	for _, e := range v.all("bob", []Entry{fourth, second, second}) {
		all = append(all, e.Actor)
	}
	if want := []identity.ActorID{fourth.Actor, third.Actor, second.Actor, first.Actor}; !slices.Equal(all, want) {
		t.Errorf("all = %v, want %v", all, want)
	}
	v.removeMissing(fourth.Actor)
	wantNoBest(t, "one is denied", &v, viewStart, "bob")
	if got, ok := v.cached(viewStart, "bob"); !ok || !got.Equal(third.Actor) {
		t.Errorf("then cached = %v, %t, want %v", got, ok, third.Actor)
	}
	v.drop(third.Actor.UUID)
	v.drop(first.Actor.UUID)
	v.drop(first.Actor.UUID)
	if got, ok := v.cached(viewStart, "bob"); !ok || !got.Equal(second.Actor) {
		t.Errorf("after own ones ended, cached = %v, %t, want %v", got, ok, second.Actor)
	}
	if len(v.own)+len(v.ownByID) > 0 {
		t.Errorf("%d names and %d actors of its own are left", len(v.own), len(v.ownByID))
	}
}

func TestView_notificationDuringAQueryOutdatesItsAnswer(t *testing.T) {
	v, there := newView(identity.NodeID{}), aNode("there")
	k, _ := v.entry(viewStart, "bob")
	version := k.version
	v.invalidate("bob")
	v.storeAnswer(viewStart, viewStart, k, version, []Entry{anEntry("bob", there, 1)}, 0)
	wantNoBest(t, "an answer from before the notification", &v, viewStart, "bob")
	v.storeAnswer(viewStart, viewStart, k, k.version, []Entry{anEntry("bob", there, 1)}, 0)
	if _, ok := v.best(viewStart, "bob"); !ok {
		t.Error("an answer from after the notification does not count")
	}
}

func TestView_A47_nodeNotificationsHideAndRestore(t *testing.T) {
	v := newView(identity.NodeID{})
	a := aNode("a")
	b := aNode("b")
	older, newer := anEntry("bob", a, 1), anEntry("bob", b, 2)
	k := answer(&v, viewStart, "bob", newer, older)
	v.applyNodeState(viewStart, b.UUID, nodeSuspect)
	wantBest(t, "its node is suspect", &v, viewStart, "bob", older)
	v.applyNodeState(viewStart, b.UUID, nodeBack)
	wantNoBest(t, "its node is back", &v, viewStart, "bob")
	v.storeAnswer(viewStart, viewStart, k, k.version, []Entry{newer, older}, 0)
	wantBest(t, "and was asked for", &v, viewStart, "bob", newer)
	v.applyNodeState(viewStart, b.UUID, nodeGone)
	v.applyNodeState(viewStart, b.UUID, 99) // From a later version: ignored.
	wantBest(t, "its node is gone", &v, viewStart, "bob", older)
	if len(k.actors) != 1 {
		t.Errorf("%d actors are remembered, want 1", len(k.actors))
	}
	// The notification that the node is back gets lost. An early answer does not count: its registrar may be
	// behind.
	v.storeAnswer(viewStart.Add(overruleAfter/2), viewStart.Add(overruleAfter/2), k, k.version, []Entry{newer, older}, 0)
	wantBest(t, "an early answer lists it", &v, viewStart.Add(overruleAfter/2), "bob", older)
	v.storeAnswer(viewStart.Add(overruleAfter), viewStart.Add(overruleAfter), k, k.version, []Entry{newer, older}, 0)
	wantBest(t, "a later answer lists it", &v, viewStart.Add(overruleAfter), "bob", newer)
}

func TestView_ownSuspicionExpires(t *testing.T) {
	v := newView(identity.NodeID{})
	a := aNode("a")
	b := aNode("b")
	older, newer := anEntry("bob", a, 1), anEntry("bob", b, 2)
	k := answer(&v, viewStart, "bob", newer, older)
	if !v.avoid(viewStart, b.UUID, avoidSuspectFor, false) || v.avoid(viewStart, b.UUID, avoidSuspectFor, false) {
		t.Error("the first suspicion must be new, and the second must not")
	}
	late := viewStart.Add(avoidSuspectFor - 1)
	v.storeAnswer(late, late, k, k.version, []Entry{newer, older}, 0) // Registrars still list the node.
	wantBest(t, "a suspicion of our own", &v, late, "bob", older)
	good, doubtful := v.candidates(late, "bob", k.actors)
	if len(good) != 1 || len(doubtful) != 1 || good[0].Actor != older.Actor || doubtful[0].Actor != newer.Actor {
		t.Errorf("candidates = %v, %v, want the suspect last", good, doubtful)
	}
	wantBest(t, "when it has ended", &v, viewStart.Add(avoidSuspectFor), "bob", newer)
	v.expire(viewStart.Add(avoidSuspectFor))
	if len(v.avoided) > 0 {
		t.Error("it is still remembered")
	}
}

func TestView_isBounded(t *testing.T) {
	v, there := newView(identity.NodeID{}), aNode("there")
	var first *cachedName
	for i := range maxNames {
		k := answer(&v, viewStart.Add(time.Duration(i)), fmt.Sprint(i), anEntry(fmt.Sprint(i), there, 1))
		if i == 0 {
			first = k
		}
	}
	first.watchers[make(chan struct{}, 1)] = true // It has a watcher.
	if _, evicted := v.entry(viewStart.Add(time.Hour), "one more"); evicted == nil || evicted.name != "1" {
		t.Errorf("%+v makes room, want the least recently used without watchers", evicted)
	}
	for range 2 * maxAvoided {
		v.avoid(viewStart, identity.New(), avoidSuspectFor, false)
	}
	if len(v.names) != maxNames || len(v.avoided) != maxAvoided {
		t.Errorf("%d names and %d nodes are remembered, want %d and %d", len(v.names), len(v.avoided), maxNames, maxAvoided)
	}
}

func TestView_expireRefreshesUsedNamesAndDropsTheRest(t *testing.T) {
	v, there := newView(identity.NodeID{}), aNode("there")
	answer(&v, viewStart, "bob", anEntry("bob", there, 1))
	watched := answer(&v, viewStart, "eve", anEntry("eve", there, 1))
	watched.watchers[make(chan struct{}, 1)] = true
	due, _ := v.expire(viewStart.Add(refreshFirst - 1))
	if len(due) > 0 {
		t.Errorf("%q are due, want none yet", due)
	}
	if due, _ = v.expire(viewStart.Add(refreshFirst)); !slices.Equal(due, []string{"bob", "eve"}) {
		t.Errorf("%q are due, want both for the first time", due)
	}
	answer(&v, viewStart.Add(refreshFirst), "bob", anEntry("bob", there, 1))
	if due, _ = v.expire(viewStart.Add(refreshFirst + refreshEvery)); !slices.Equal(due, []string{"eve", "bob"}) {
		t.Errorf("%q are due, want both, the longest due first", due)
	}
	due, dropped := v.expire(viewStart.Add(nameTTL))
	if len(dropped) != 1 || dropped[0].name != "bob" || !slices.Equal(due, []string{"eve"}) {
		t.Errorf("after a minute %q are due and %v dropped, want eve due and bob dropped", due, dropped)
	}
}

func TestView_A47_partialAnswersRemoveNoActor(t *testing.T) {
	v := newView(identity.NodeID{})
	a := aNode("a")
	b := aNode("b")
	older, newer := anEntry("bob", a, 1), anEntry("bob", b, 2)
	k := answer(&v, viewStart, "bob", newer)
	v.storeAnswer(viewStart, viewStart, k, k.version, []Entry{older}, answerPartial)
	wantNoBest(t, "more may belong to the answer", &v, viewStart, "bob")
	if got, ok := v.cached(viewStart, "bob"); !ok || !got.Equal(newer.Actor) || len(k.actors) != 2 {
		t.Errorf("cached = %v, %t of %d, want %v of 2", got, ok, len(k.actors), newer.Actor)
	}
	v.storeAnswer(viewStart, viewStart, k, k.version, []Entry{older}, 0)
	wantBest(t, "the whole answer", &v, viewStart, "bob", older)
}

func TestView_actorThatRegistersAgainIsListedOnce(t *testing.T) {
	t.Parallel()
	here := aNode("here")
	v, e := newView(here), anEntry("bob", here, 1)
	v.put(opOf(e))
	v.put(opOf(e))
	v.drop(e.Actor.UUID)
	if got := v.all("bob", nil); len(got) > 0 {
		t.Errorf("after its end, the view has %v", got)
	}
}

func TestView_avoidsTheNodesOfADoubtfulAnswer(t *testing.T) {
	t.Parallel()
	v, there := newView(aNode("here")), aNode("there")
	k, _ := v.entry(viewStart, "bob")
	v.storeAnswer(viewStart, viewStart, k, k.version, []Entry{anEntry("bob", there, 1)}, answerDoubtful)
	if !v.isAvoided(viewStart, there.UUID) {
		t.Error("the suspect node is not avoided")
	}
}

func TestView_probeMayEndAfterItsNameIsForgotten(t *testing.T) {
	t.Parallel()
	v := newView(aNode("here"))
	v.removeMissing(anEntry("bob", aNode("there"), 1).Actor)
	if len(v.names) > 0 {
		t.Errorf("the view has the names %v", v.names)
	}
}

func TestView_wakesAWaiterOnlyForNewsAboutItsName(t *testing.T) {
	t.Parallel()
	v, there := newView(aNode("here")), aNode("there")
	woken := make(chan struct{}, 1)
	answer(&v, viewStart, "bob").watchers = map[chan struct{}]bool{woken: true}
	answer(&v, viewStart, "bob", anEntry("bob", there, 1))
	v.applyNodeState(viewStart, identity.New(), nodeGone)
	if len(woken) > 0 {
		t.Fatal("the waiter is woken by its own query, or by the end of an unrelated node")
	}
	v.applyNodeState(viewStart, there.UUID, nodeGone)
	if len(woken) == 0 {
		t.Error("the waiter is not woken when the actor's node is gone")
	}
}
