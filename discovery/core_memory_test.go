package discovery

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// A registrar needs no more memory after many actors and nodes have come and gone than before.
func TestLongCore_freesTheMemoryOfEndedActors(t *testing.T) {
	testkit.Long(t)
	const actors, most = 50_000, 1 << 20 // most is in bytes
	b, a := newBench(t, 1), newAuthor(1)
	before := int(heapInUse())
	write := func(o op) {
		a.deltas, a.snapshots = nil, nil
		a.log.Seq++
		o.Seq = a.log.Seq
		b.step(input{message: &message{Kind: kindUpdate, Update: &update{Head: a.log.Stamp(a.head), Ops: []op{o}}}, subject: b.subjects.Log(a.head.Node.UUID.String())})
		b.take()
	}
	uuid := func(i int) (id identity.UUID) {
		id[0] = byte(i)
		id[1] = byte(i >> 8)
		id[2] = byte(i >> 16)
		return id
	}
	check := func(when string) {
		t.Helper()
		b.pass(benchBeat)
		b.take()
		if grown := int(heapInUse()) - before; grown > most {
			t.Errorf("%s: the heap has grown by %d KB, want %d at most", when, grown>>10, most>>10)
		}
	}
	for i := range actors {
		write(op{Actor: uuid(i), Name: fmt.Sprint("actor-", i)})
	}
	b.pass(benchBeat)
	for i := range actors {
		write(op{Actor: uuid(i), Gone: new(Why)})
	}
	check("all actors have ended")
	for i := range actors {
		write(op{Actor: uuid(i), Name: fmt.Sprint("actor-", i)})
	}
	b.pass(benchBeat)
	b.step(input{message: &message{Kind: kindLeave, Update: &update{Head: a.head}}, subject: b.subjects.Log(a.head.Node.UUID.String())})
	if n := len(b.take()); n > 10 {
		t.Errorf("the end of a node with %d actors made %d outputs, want a few", actors, n)
	}
	if found := b.find("actor-1"); len(found) > 0 {
		t.Error("an actor is found after its node has left")
	}
	for left := len(b.index.names); left > 0; { // The index is purged in batches.
		b.pass(0)
		now := len(b.index.names)
		if left-now > purgeBatch || now == left {
			t.Fatalf("one step took %d of %d actors out of the index, want some, %d at most", left-now, left, purgeBatch)
		}
		left = now
	}
	check("their node has left")
	runtime.KeepAlive(b)
}

// Tombstones of very many instances take little memory, and still keep old replicas from reviving an instance (rule
// 5).
func TestRegistry_archivedTombstonesHold(t *testing.T) {
	if testing.Short() {
		t.Skip("it stores 60,000 tombstones")
	}
	left := newAuthor(1)
	evicted := newAuthor(2)
	r := newRegistry(time.Second)
	before := int(heapInUse())
	first := tombstone{Node: left.head.Node, Inc: finalIncarnation}
	r.addTombstone(epoch, first)
	r.addTombstone(epoch, tombstone{Node: evicted.head.Node, Inc: evicted.head.Inc})
	for i := range 60_000 {
		r.addTombstone(epoch, tombstone{Node: identity.NodeID{Name: fmt.Sprint("node-", i), UUID: identity.New()}, Inc: finalIncarnation})
		if i%1000 == 0 {
			r.sweep(epoch)
		}
	}
	if grown, most := int(heapInUse())-before, 6<<20; grown > most {
		t.Errorf("the heap has grown by %d KB, want %d at most", grown>>10, most>>10)
	}
	if r.hasTombstone(first.Node.UUID) || r.addTombstone(epoch, first) {
		t.Error("the oldest tombstone is not archived, or is accepted again")
	}
	for i, a := range []*author{left, evicted} {
		a.write(op{Actor: testUUID('a', byte(i)), Name: "bob"})
		r.merge(epoch, a.deltas[0], false)
		if len(r.find("bob")) > 0 {
			t.Errorf("an old copy has brought %v back", a.head.Node)
		}
	}
	evicted.head.Inc++
	r.merge(epoch, update{Head: evicted.log.Stamp(evicted.head)}, true)
	if len(r.find("bob")) != 1 {
		t.Error("an instance cannot refute a tombstone that was archived")
	}
	r.sweep(epoch.Add(tombstoneTTL))
	if len(r.archive) > 0 {
		t.Errorf("%d blocks are left after %v", len(r.archive), tombstoneTTL)
	}
}
