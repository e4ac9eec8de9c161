package discovery

import (
	"fmt"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// crowdedRegistry returns a registry with the given number of instances, and of actors in each.
func crowdedRegistry(instances, actors int) *registry {
	r := newRegistry(time.Second)
	for n := range instances {
		h := head{Node: identity.NodeID{Name: fmt.Sprint("n", n), UUID: identity.New()}, Epoch: 1}
		r.merge(epoch, update{Head: h}, true)
		for i := range actors {
			h.Seq++
			step := op{Seq: h.Seq, Actor: identity.New(), Name: fmt.Sprint("a", i), Endpoints: []string{"greet"}, Registered: 1}
			r.merge(epoch, update{Head: h, Ops: []op{step}}, true)
		}
	}
	r.events = nil
	return r
}

func TestRegistry_listsInParts(t *testing.T) {
	const instances, actors = 7, listBatch / 3
	r := crowdedRegistry(instances, actors)
	seen, parts := make(map[identity.UUID]bool), 0
	for rest := r.instancesFor(Query{}); len(rest) > 0; parts++ {
		var some []Record
		some, rest = r.listSome(Query{}, rest)
		if len(some) >= listBatch+actors {
			t.Errorf("a part of %d", len(some))
		}
		for _, record := range some {
			seen[record.Actor.UUID] = true
		}
	}
	if len(seen) != instances*actors || parts < 2 {
		t.Errorf("%d actors in %d parts, want %d in some", len(seen), parts, instances*actors)
	}
	gone := r.instancesFor(Query{})
	r.instances = nil
	if some, rest := r.listSome(Query{}, gone); len(some) > 0 || len(rest) > 0 {
		t.Errorf("of instances that left meanwhile it lists %d and leaves %d", len(some), len(rest))
	}
}

// Match copies only the matching actors, and works in batches so that the loop can do other work in between.
func TestRegistry_matchesInParts(t *testing.T) {
	const instances, actors = 7, listBatch / 3
	r := crowdedRegistry(instances, actors)
	asked := 0
	parts := 0
	found := 0
	for rest := r.instancesFor(Query{}); len(rest) > 0; parts++ {
		var some []identity.ActorID
		some, rest = r.matchSome(Query{}, func(a identity.ActorID) bool { asked++; return a.Name == "a5" }, rest)
		found += len(some)
		if cap(some) > 2*instances {
			t.Errorf("memory for %d actors, of which %d match", cap(some), len(some))
		}
	}
	if found != instances || asked != instances*actors || parts < 2 {
		t.Errorf("%d of %d match, in %d parts, want %d of %d in some", found, asked, parts, instances, instances*actors)
	}
}

// BenchmarkRegistry_list measures the longest time for which a list of 100,000 actors blocks the loop.
func BenchmarkRegistry_list(b *testing.B) {
	for _, shape := range [][2]int{{1000, 100}, {100, 1000}} {
		r := crowdedRegistry(shape[0], shape[1])
		b.Run(fmt.Sprintf("%dx%d", shape[0], shape[1]), func(b *testing.B) {
			longest := time.Duration(0)
			for b.Loop() {
				for rest := r.instancesFor(Query{}); len(rest) > 0; {
					began := time.Now()
					_, rest = r.listSome(Query{}, rest)
					longest = max(longest, time.Since(began))
				}
			}
			b.ReportMetric(longest.Seconds()*1e3, "ms/longest")
		})
	}
}

// A head may come late, or through a registrar of a release that does not know the field.
func TestRegistry_nodeKeepsDraining(t *testing.T) {
	r := newRegistry(time.Second)
	for _, draining := range []bool{false, true, false} {
		r.observe(time.Time{}, head{Node: identity.NodeID{Name: "n", UUID: identity.UUID{1}}, Draining: draining}, false)
	}
	if got := r.nodes(); len(got) != 1 || !got[0].Draining {
		t.Errorf("nodes = %+v, want one that drains", got)
	}
}

// find returns what a query without a Diff gets.
func (r *registry) find(name string) []foundActor { return r.newest(r.slotsOn(StateUp, name)) }

func TestRegistry_answerKeepsToItsLimit(t *testing.T) {
	t.Parallel()
	b := newBench(t, 0)
	slots := b.receiveLog(authorWith(1, 5)).sorted()
	b.answerLimit = 2 * slots[0].answerSize()
	if got := b.newest(slots); len(got) != 2 {
		t.Errorf("the answer has %d actors, want the 2 that fit", len(got))
	}
}

func TestRegistry_leavesOutEntitiesOnRequest(t *testing.T) {
	t.Parallel()
	b, a := newBench(t, 0), newAuthor(1)
	for i, name := range []string{"early", "ended", "entity:room:a", "late", "entity:room:b"} {
		a.write(op{Actor: countedUUID(i), Name: name})
		b.publishLast(a)
	}
	a.write(op{Actor: countedUUID(1), Gone: new(Why)})
	b.publishLast(a)
	named := Query{Name: "entity:room:a", NoEntities: true}
	if listed := b.listByName(named); len(listed) != 0 {
		t.Errorf("%+v lists %v, want nothing", named, listed)
	}
	for q, want := range map[Query]int{{}: 4, {NoEntities: true}: 2} {
		listed, _ := b.listSome(q, b.instancesFor(q))
		matched, _ := b.matchSome(q, func(identity.ActorID) bool { return true }, b.instancesFor(q))
		if len(listed) != want || len(matched) != want {
			t.Errorf("%+v lists %v and matches %v, want %d", q, listed, matched, want)
		}
	}
}

func TestRegistry_matchSkipsInstancesThatHaveGoneMeanwhile(t *testing.T) {
	t.Parallel()
	b, evicted := newBench(t, 0), authorWith(1, 1)
	b.receiveLog(evicted)
	b.hearOfEviction(evicted)
	actors, rest := b.matchSome(Query{}, func(identity.ActorID) bool { return true }, []identity.UUID{evicted.head.Node.UUID, nodeID(2).UUID})
	if len(actors)+len(rest) > 0 {
		t.Errorf("matchSome = %v, %v, want nothing", actors, rest)
	}
}
