package discovery

import (
	"slices"
	"strconv"
	"testing"

	"github.com/tandem-actors/tandem/identity"
)

func TestRegistry_reportsTheEvictionOfManyActorsAsOneReset(t *testing.T) {
	t.Parallel()
	b, a := newBench(t, 0), authorWith(1, maxBulkEvents+1)
	b.receiveLog(a)
	b.hearOfEviction(a)
	isReset := func(e Event) bool { return e.Type == EventReset && e.evicted == maxBulkEvents+1 }
	if len(b.events) > 2 || !slices.ContainsFunc(b.events, isReset) {
		t.Errorf("%d events, want one for the node, and a reset that counts its actors", len(b.events))
	}
}

func TestRegistry_limitsInstances(t *testing.T) {
	t.Parallel()
	r := newRegistry(benchBeat)
	for i := range maxInstances + 1 {
		r.observe(epoch, head{Node: identity.NodeID{Name: "n" + strconv.Itoa(i), UUID: countedUUID(i)}}, false)
		r.events = nil
	}
	if len(r.instances) != maxInstances {
		t.Errorf("%d instances, want %d", len(r.instances), maxInstances)
	}
}

func TestRegistry_limitsTheActorsOfAnInstance(t *testing.T) {
	t.Parallel()
	r := newRegistry(benchBeat)
	inst := r.observe(epoch, newAuthor(1).head, true)
	r.maxActors = 100
	for i := range r.maxActors + 1 {
		r.insert(inst, op{Actor: countedUUID(i), Name: "a"})
	}
	if len(inst.log.slots) != r.maxActors {
		t.Errorf("%d actors, want %d", len(inst.log.slots), r.maxActors)
	}
}

func TestRegistry_repeatedPartOfASnapshotTakesNoRoom(t *testing.T) {
	t.Parallel()
	b, a := newBench(t, 0), authorWith(1, 100)
	first := a.log.Snapshot(a.head, 1000)[0]
	b.receive(first, first)
	if got := b.instances[a.head.Node.UUID].partial.entries; got != len(first.Ops) {
		t.Errorf("the snapshot counts %d actors, want %d", got, len(first.Ops))
	}
}

func TestRegistry_purgesALargeInstanceInSteps(t *testing.T) {
	t.Parallel()
	b := newBench(t, 0)
	inst := b.receiveLog(authorWith(1, purgeBatch+1))
	b.dropped = append(b.dropped, inst)
	for _, want := range []int{1, 0} {
		b.purgeDropped()
		if got := len(inst.log.slots); got != want {
			t.Errorf("%d actors are left, want %d", got, want)
		}
	}
}

func TestShrink_copiesOnlyAMapThatHasLostMostEntries(t *testing.T) {
	t.Parallel()
	for peak, wantCopy := range map[int]bool{100: false, 100_000: true} {
		m := map[int]bool{1: true}
		shrink(m, &peak)[2] = true
		if isCopy := !m[2]; isCopy != wantCopy {
			t.Errorf("the result is a copy: %v, want %v", isCopy, wantCopy)
		}
	}
}
