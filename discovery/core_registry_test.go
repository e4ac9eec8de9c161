package discovery

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/tandem-actors/tandem/identity"
)

var epoch = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// testUUID returns the same uuid for the same bytes.
func testUUID(class, n byte) identity.UUID { return identity.UUID{0: class, 6: 0x70, 15: n} }

func nodeID(n byte) identity.NodeID {
	return identity.NodeID{Name: fmt.Sprintf("n%d", n), UUID: testUUID('n', n)}
}

// An author is an instance that writes its log, and keeps every update that it has published.
type author struct {
	head      head
	log       nodeLog
	deltas    []update
	snapshots [][]update // the snapshot after each delta
}

func newAuthor(n byte) *author {
	a := &author{head: head{Node: nodeID(n), Epoch: uint64(n) + 1}, log: newNodeLog()}
	a.snapshots = [][]update{a.log.Snapshot(a.head, partSize)}
	return a
}

func (a *author) write(o op) {
	a.log.Seq++
	o.Seq = a.log.Seq
	if o.Gone != nil {
		a.log.Drop(o.Actor)
	} else {
		a.log.Put(&o)
	}
	a.deltas = append(a.deltas, update{Head: a.log.Stamp(a.head), Ops: []op{o}})
	a.snapshots = append(a.snapshots, a.log.Snapshot(a.head, partSize))
}

// drawAuthor makes a history in which actors come, change and go, and the instance
// refutes a tombstone now and then.
func drawAuthor(t *rapid.T, n byte) *author {
	a := newAuthor(n)
	for range rapid.IntRange(0, 8).Draw(t, "operations") {
		actor := byte(rapid.IntRange(0, 3).Draw(t, "actor"))
		o := op{Actor: testUUID('a', 16*n+actor), Name: fmt.Sprintf("a%d", actor), Registered: int64(actor)}
		if rapid.Bool().Draw(t, "gone") {
			o.Gone = &Why{Reason: "over"}
		}
		if rapid.IntRange(0, 3).Draw(t, "refutes") == 0 {
			a.head.Inc++
		}
		a.write(o)
	}
	return a
}

// digest returns what the merge laws are about: the position of each replica, and the tombstones.
func (r *registry) digest() string {
	var s []string
	for id, o := range r.instances {
		s = append(s, fmt.Sprint(id, " inc ", o.head.Inc, " seq ", o.log.Seq, " hash ", o.log.Hash, " of ", len(o.log.slots)))
	}
	for id, ts := range r.tombstones {
		s = append(s, fmt.Sprint(id, " dead ", ts.Inc))
	}
	slices.Sort(s)
	return fmt.Sprint(s)
}

// A fact is one thing that a registrar may learn about an instance: updates or a tombstone.
type fact struct {
	parts     []update
	tombstone *tombstone
}

func (r *registry) learn(facts []fact) *registry {
	for _, f := range facts {
		for _, u := range f.parts {
			r.merge(epoch, u, false)
		}
		if f.tombstone != nil {
			r.addTombstone(epoch, *f.tombstone)
		}
	}
	return r
}

func drawFacts(t *rapid.T, label string, authors []*author) []fact {
	return rapid.SliceOfN(rapid.Custom(func(t *rapid.T) fact {
		a := rapid.SampledFrom(authors).Draw(t, "author")
		switch rapid.IntRange(0, 9).Draw(t, "kind") {
		case 0:
			return fact{tombstone: &tombstone{Node: a.head.Node, Inc: finalIncarnation}}
		case 1, 2:
			inc := rapid.Uint64Range(0, a.head.Inc).Draw(t, "inc")
			return fact{tombstone: &tombstone{Node: a.head.Node, Inc: inc}}
		case 3, 4, 5:
			if len(a.deltas) > 0 {
				return fact{parts: []update{rapid.SampledFrom(a.deltas).Draw(t, "delta")}}
			}
		case 6:
			return fact{parts: []update{{Head: a.snapshots[rapid.IntRange(0, len(a.snapshots)-1).Draw(t, "head")][0].Head}}}
		}
		return fact{parts: rapid.SampledFrom(a.snapshots).Draw(t, "copy")}
	}), 0, 6).Draw(t, label)
}

func TestRegistry_mergeLaws(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		authors := []*author{drawAuthor(t, 0), drawAuthor(t, 1)}
		x := drawFacts(t, "x", authors)
		y := drawFacts(t, "y", authors)
		z := drawFacts(t, "z", authors)
		of := func(facts ...[]fact) string {
			return newRegistry(time.Second).learn(slices.Concat(facts...)).digest()
		}
		if of(x, x) != of(x) {
			t.Error("not idempotent")
		}
		if of(x, y) != of(y, x) {
			t.Error("not commutative")
		}
		if of(x, y, z) != of(y, z, x) {
			t.Error("not associative")
		}
	})
}

// An exchange of replicas makes two registries equal, whatever each knew before.
func TestRegistry_exchangeMakesEqual(t *testing.T) {
	tell := func(from, to *registry) {
		for _, o := range from.list {
			for _, u := range o.log.snapshot(o.head) {
				to.merge(epoch, u, false)
			}
		}
		for _, ts := range from.newestTombstones(maxTombstones) {
			to.addTombstone(epoch, ts)
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		authors := []*author{drawAuthor(t, 0), drawAuthor(t, 1)}
		a := newRegistry(time.Second).learn(drawFacts(t, "a", authors))
		b := newRegistry(time.Second).learn(drawFacts(t, "b", authors))
		for range 4 { // An operation that waits for a gap to close takes a round of its own.
			tell(a, b)
			tell(b, a)
		}
		if x, y := a.digest(), b.digest(); x != y {
			t.Errorf("after an exchange, one has %s, the other %s", x, y)
		}
	})
}

func TestRegistry_neverGoesBack(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		authors := []*author{drawAuthor(t, 0), drawAuthor(t, 1)}
		r := newRegistry(time.Second)
		seq, dead := map[identity.UUID]uint64{}, map[identity.UUID]uint64{}
		for _, f := range drawFacts(t, "facts", authors) {
			r.learn([]fact{f})
			for id, o := range r.instances {
				if o.log.Seq < seq[id] {
					t.Error("a copy became shorter")
				}
				seq[id] = o.log.Seq
				if inc, ok := dead[id]; ok && !r.hasTombstone(id) && o.head.Inc <= inc {
					t.Error("a dead instance was revived without a new incarnation")
				}
			}
			clear(dead)
			for id, ts := range r.tombstones {
				dead[id] = ts.Inc
			}
		}
	})
}

func TestRegistry_replicaMatchesTheLogInAnyOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a := drawAuthor(t, 0)
		var way []update
		for _, u := range a.deltas {
			for range rapid.IntRange(0, 2).Draw(t, "times") { // Lost, or twice.
				way = append(way, u)
			}
		}
		for range rapid.IntRange(0, 2).Draw(t, "snapshots") {
			way = append(way, rapid.SampledFrom(a.snapshots).Draw(t, "copy")...)
		}
		r := newRegistry(time.Second)
		for _, u := range rapid.Permutation(way).Draw(t, "way") {
			o := r.merge(epoch, u, true)
			if want := a.snapshots[o.log.Seq][0].Head.Hash; o.log.Hash != want {
				t.Fatalf("copy at %d differs from the log", o.log.Seq)
			}
			if o.isBehind() != (o.log.Seq < o.head.Seq) {
				t.Fatal("a copy that equals its log is diverged")
			}
		}
		for _, u := range a.log.Snapshot(a.head, partSize) {
			r.merge(epoch, u, true)
		}
		o := r.instances[a.head.Node.UUID]
		if len(o.ahead) > 0 {
			t.Fatal("operations are kept that the copy has")
		}
		if o.isBehind() || !maps.EqualFunc(o.log.slots, a.log.Entries, func(x *slot, y *op) bool { return x.seq == y.Seq }) {
			t.Fatal("with a snapshot, the copy is not the log")
		}
		replayed := map[identity.UUID]bool{} // The events lead to the same actors (I9).
		for _, e := range r.events {
			if e.Type == EventActorRegistered {
				replayed[e.Actor.UUID] = true
			} else if e.Actor != nil {
				delete(replayed, e.Actor.UUID)
			}
		}
		if len(replayed) != len(a.log.Entries) {
			t.Fatal("replayed events differ from the log")
		}
		if n := len(r.find("a0")); n > 1 || (n == 1) != hasName(&a.log, "a0") {
			t.Fatal("the index of names differs from the log")
		}
	})
}

func hasName(l *nodeLog, name string) bool {
	for _, e := range l.Entries {
		if e.Name == name {
			return true
		}
	}
	return false
}

func TestRegistry_evictedInstanceReturnsOnlyByItself_A46(t *testing.T) {
	a := newAuthor(1)
	a.write(op{Actor: testUUID('a', 1), Name: "bob"})
	r := newRegistry(time.Second).learn([]fact{{parts: a.snapshots[1]}})
	stale := a.snapshots[1]
	if !r.addTombstone(epoch, tombstone{Node: a.head.Node, Inc: 0}) {
		t.Fatal("tombstone not taken")
	}
	check := func(when string, want int) {
		t.Helper()
		if got := len(r.find("bob")); got != want {
			t.Errorf("%s: %d bobs are up, want %d", when, got, want)
		}
	}
	check("evicted", 0)
	r.learn([]fact{{parts: stale}})
	check("after stale gossip", 0)
	r.sweep(epoch.Add(tombstoneTTL - time.Second))
	if len(r.instances) > 0 || len(r.tombstones) != 1 {
		t.Errorf("after ten minutes: %d copies and %d tombstones, want only the tombstone", len(r.instances), len(r.tombstones))
	}
	r.learn([]fact{{parts: stale}})
	check("after stale gossip ten minutes later", 0)
	a.head.Inc = 1
	o := r.merge(epoch, update{Head: a.log.Stamp(a.head)}, true)
	check("after its heartbeat", 1) // The stale replica was complete.
	if o.isBehind() || len(r.tombstones) > 0 {
		t.Errorf("behind %t, %d tombstones, want neither", o.isBehind(), len(r.tombstones))
	}
	if r.addTombstone(epoch, tombstone{Node: a.head.Node, Inc: 0}) {
		t.Error("a refuted tombstone was taken again")
	}
	r.addTombstone(epoch, tombstone{Node: a.head.Node, Inc: finalIncarnation})
	a.head.Inc = 9
	if r.merge(epoch, a.log.Snapshot(a.head, partSize)[0], true) != nil {
		t.Error("an instance that has left came back")
	}
}

func TestRegistry_divergedReplicaIsReplaced(t *testing.T) {
	a := newAuthor(1)
	a.write(op{Actor: testUUID('a', 1), Name: "bob"})
	r := newRegistry(time.Second).learn([]fact{{parts: a.snapshots[1]}})
	o := r.instances[a.head.Node.UUID]
	r.remove(o, o.log.slots[testUUID('a', 1)])
	r.merge(epoch, update{Head: a.log.Stamp(a.head)}, true)
	if !o.isBehind() {
		t.Fatal("a wrong hash was not noticed")
	}
	r.learn([]fact{{parts: a.snapshots[1]}})
	if o.isBehind() || len(r.find("bob")) != 1 {
		t.Error("a snapshot did not mend the copy")
	}
	bad := a.snapshots[1][0]
	bad.Head.Hash++
	r.learn([]fact{{parts: []update{bad}}})
	if !o.isBehind() {
		t.Error("a snapshot that does not fit its own hash was trusted")
	}
}

func TestRegistry_handlesRenamesAndRejectsNewEpochs(t *testing.T) {
	a := newAuthor(1)
	a.write(op{Actor: testUUID('a', 1), Name: "bob"})
	a.write(op{Actor: testUUID('a', 1), Name: "eve"}) // A real client never renames an actor.
	r := newRegistry(time.Second)
	for _, u := range a.deltas {
		r.merge(epoch, u, true)
	}
	if x, y := len(r.find("bob")), len(r.find("eve")); x != 0 || y != 1 {
		t.Errorf("renamed: %d bobs and %d eves, want only eve", x, y)
	}
	a.head.Epoch++ // An instance never changes its epoch.
	if o := r.merge(epoch, update{Head: a.log.Stamp(a.head)}, true); o != nil {
		t.Error("an instance with another epoch was taken for the same")
	}
}

func TestRegistry_newestIsFoundFirst_A14(t *testing.T) {
	r := newRegistry(time.Second)
	for i, at := range []int64{5, 7, 7, 6} {
		a := newAuthor(byte(i))
		a.write(op{Actor: testUUID('a', byte(i)), Name: "bob", Registered: at})
		r.learn([]fact{{parts: a.snapshots[1]}})
	}
	var got []identity.UUID
	for _, f := range r.find("bob") {
		got = append(got, f.Actor.UUID)
	}
	if want := []identity.UUID{testUUID('a', 2), testUUID('a', 1), testUUID('a', 3), testUUID('a', 0)}; !slices.Equal(got, want) {
		t.Errorf("find = %v, want %v", got, want)
	}
	if got := r.find(testUUID('a', 2).String()); len(got) > 0 {
		t.Errorf("find by uuid = %v, want none", got)
	}
}

// An instance with the maximum number of actors can still add an endpoint to one.
func TestRegistry_fullLogChanges(t *testing.T) {
	a, r := newAuthor(1), newRegistry(time.Second)
	a.write(op{Actor: testUUID('a', 1), Name: "bob"})
	o := r.merge(epoch, a.deltas[0], true)
	bob := o.log.slots[testUUID('a', 1)]
	r.maxActors = 100
	for range r.maxActors - 1 {
		o.log.slots[identity.New()] = bob // Only their number matters.
	}
	a.write(op{Actor: testUUID('a', 1), Name: "bob", Endpoints: []string{"greet"}})
	r.merge(epoch, a.deltas[1], true)
	if o.diverged || r.merge(epoch, update{Head: a.log.Stamp(a.head)}, true).diverged {
		t.Error("a full log does not take a change of what it has")
	}
}

// Tombstones expire, and gossip does not bring expired ones back.
func TestRegistry_tombstonesExpire(t *testing.T) {
	b := newBench(t, 1)
	const instances = 20_000
	for i := range instances {
		h := head{Node: identity.NodeID{Name: "n", UUID: identity.New()}, Epoch: uint64(i) + 1}
		b.step(input{message: &message{Kind: kindLeave, Update: &update{Head: h}}, subject: b.subjects.Log(h.Node.UUID.String())})
	}
	b.take()
	if got := len(b.tombstones); got != instances {
		t.Fatalf("%d tombstones, want %d", got, instances)
	}
	reported := b.newestTombstones(stateTombstones)
	b.now = b.now.Add(tombstoneTTL)
	for range instances/sweepBatch + 1 {
		b.pass(benchBeat)
	}
	b.step(input{message: &message{Kind: kindState, Tombstones: reported}, via: testUUID('r', 1).String()})
	if len(b.tombstones) > 0 || len(b.tombstoneAges) > 0 {
		t.Errorf("%d tombstones and %d ages after %v, want none", len(b.tombstones), len(b.tombstoneAges), tombstoneTTL)
	}
}

// A tombstone stays as long as its replica, however many newer ones there are. Otherwise the replica would count as
// alive.
func TestRegistry_sweepKeepsTheTombstonesOfReplicas(t *testing.T) {
	a, r := newAuthor(1), newRegistry(time.Second)
	a.write(op{Actor: testUUID('a', 1), Name: "bob"})
	r.merge(epoch, a.deltas[0], true)
	r.addTombstone(epoch, tombstone{Node: a.head.Node, At: 1})
	for i := range maxTombstones {
		r.addTombstone(epoch, tombstone{Node: identity.NodeID{Name: "n", UUID: identity.New()}, Inc: finalIncarnation, At: int64(i) + 2})
	}
	r.sweep(epoch.Add(time.Second))
	if got := len(r.find("bob")); got != 0 || len(r.tombstones) > maxTombstones {
		t.Errorf("%d bobs of an evicted instance, %d tombstones", got, len(r.tombstones))
	}
}

func TestRegistry_reportsTheEndOfAnEvictedActorOnlyOnce(t *testing.T) {
	t.Parallel()
	b, a := newBench(t, 0), authorWith(1, 1)
	b.receiveLog(a)
	b.hearOfEviction(a)
	b.events = nil
	a.write(op{Actor: countedUUID(0), Gone: &Why{Reason: "done"}})
	b.merge(b.now, a.deltas[0], false)
	if len(b.events) > 0 {
		t.Errorf("after the eviction, watchers get %+v", b.events)
	}
}

func TestRegistry_archivedTombstoneReplacesNoNewerOne(t *testing.T) {
	t.Parallel()
	r, node := newRegistry(benchBeat), nodeID(1)
	r.archive.add(epoch, []shortTombstone{{node.UUID, 0}})
	r.putTombstone(epoch, tombstone{Node: node, Inc: finalIncarnation})
	if r.observe(epoch, head{Node: node, Inc: 1}, false) != nil {
		t.Error("an old head revives an instance that has left")
	}
}
