package discovery

import (
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

func TestNodeLog_snapshotPartsAreBounded(t *testing.T) {
	a := newAuthor(1)
	for i := range 300 {
		a.log.Seq++
		id := identity.UUID{14: byte(i >> 8), 15: byte(i), 0: 1}
		a.log.Put(&op{Seq: a.log.Seq, Actor: id, Name: "bob", Endpoints: slices.Repeat([]string{"endpoint"}, 200)})
	}
	parts := a.log.Snapshot(a.head, partSize)
	if len(parts) < 3 {
		t.Fatalf("%d parts, want several", len(parts))
	}
	r := newRegistry(time.Second)
	for i, u := range parts {
		if n := len((&message{Kind: kindUpdate, Update: &u}).Encode()); n > 2*partSize {
			t.Errorf("part %d has %d bytes, want about %d", i, n, partSize)
		}
		r.merge(epoch, u, true)
	}
	if got := len(r.find("bob")); got != 300 {
		t.Errorf("%d entries arrived, want 300", got)
	}
	r.merge(epoch, parts[1], true) // A repeated part is ignored.
	if o := r.instances[a.head.Node.UUID]; o.isBehind() {
		t.Error("a stray part made the replica diverge")
	}
}

func TestRegistry_snapshotPartsComeInAnyOrder(t *testing.T) {
	a := newAuthor(1)
	var copies [2][]update // Two snapshots of one log. The second is longer.
	for i := range copies {
		for range 3 {
			a.write(op{Actor: identity.New(), Name: "bob", Endpoints: slices.Repeat([]string{"endpoint"}, 20_000)})
		}
		copies[i] = a.log.Snapshot(a.head, partSize)
	}
	older, newer := copies[0], copies[1]
	if len(older) != 3 || len(newer) != 6 {
		t.Fatalf("%d and %d parts, want 3 and 6", len(older), len(newer))
	}
	take := func(now time.Time, parts ...update) func(want int) {
		r := newRegistry(time.Second)
		for _, u := range parts {
			r.merge(now, u, false)
			now = now.Add(pullEvery)
		}
		o := r.instances[a.head.Node.UUID]
		return func(want int) {
			t.Helper()
			if got := len(o.log.slots); got != want || o.diverged {
				t.Errorf("copy of %d entries, diverged %t, want %d", got, o.diverged, want)
			}
			if len(parts) > 0 && !o.pulledAt.Equal(now.Add(-pullEvery)) {
				t.Error("the last part did not put off the next pull")
			}
		}
	}
	take(epoch, older[2], older[0], older[0], older[1])(3)
	take(epoch, older[2], older[0], older[2])(0)
	mixed := slices.Concat(older[:1], newer[3:], older[1:], newer[:3])
	take(epoch, mixed...)(6)
}

func TestRegistry_incompleteSnapshotTimesOut(t *testing.T) {
	a := newAuthor(1)
	a.write(op{Actor: identity.New(), Name: "bob"})
	whole := a.snapshots[1][0]
	stuck := whole
	stuck.Head.Seq, stuck.Parts = 9, 2
	r := newRegistry(time.Second)
	r.merge(epoch, stuck, false)
	r.merge(epoch.Add(partialTimeout), whole, false)
	if got := len(r.find("bob")); got != 0 {
		t.Errorf("%d bobs from a snapshot that is older than the one coming in, want none", got)
	}
	r.merge(epoch.Add(2*partialTimeout), whole, false)
	if got := len(r.find("bob")); got != 1 {
		t.Errorf("%d bobs when no more parts of that came, want 1", got)
	}
}

// FuzzMerge checks that a registry can merge every message that [decodeMessage] accepts.
func FuzzMerge(f *testing.F) {
	a := newAuthor(1)
	a.write(op{Actor: testUUID('a', 1), Name: "bob", Endpoints: []string{"greet"}, Registered: 7})
	a.write(op{Actor: testUUID('a', 1), Gone: &Why{Reason: "over", Canceller: "alice"}})
	for _, m := range updateMessages(slices.Concat(a.deltas, a.snapshots[1])) {
		f.Add(m.Encode())
	}
	f.Add((&message{
		Kind:       kindState,
		Heads:      []sighting{{Head: a.log.Stamp(a.head), Silent: time.Second}},
		Tombstones: []tombstone{{Node: a.head.Node, Inc: finalIncarnation, Reason: "left", By: "r", At: 1}},
	}).Encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		m, err := decodeMessage(data)
		if err != nil {
			return
		}
		r := newRegistry(time.Second)
		if m.Update != nil {
			r.merge(epoch, *m.Update, true)
		}
		for _, v := range m.Heads {
			r.observe(epoch, v.Head, false)
		}
		for _, ts := range m.Tombstones {
			r.addTombstone(epoch, ts)
		}
		if len(r.list) != len(r.instances) {
			t.Errorf("%d instances are listed, but %d are indexed", len(r.list), len(r.instances))
		}
	})
}

// A restarted registrar gets all actors at once. An event and a message for each would take more memory than the actors.
func TestCore_aLargeSnapshotCausesFewOutputs(t *testing.T) {
	t.Parallel()
	b, a := newBench(t, 0), newAuthor(1)
	pull := func(want int) {
		t.Helper()
		for _, u := range a.log.Snapshot(a.head, partSize) {
			b.step(input{message: &message{Kind: kindUpdate, Update: &u}, subject: b.subjects.Log(a.head.Node.UUID.String())})
		}
		out := b.take()
		watchersKnow := slices.ContainsFunc(out, func(o output) bool { return o.event.Type == EventReset })
		nodesKnow := slices.ContainsFunc(out, func(o output) bool { return o.to == b.subjects.Node() && o.messages[0].State == nodeBack })
		if len(out) > 20 || !watchersKnow || !nodesKnow {
			t.Errorf("%d outputs; watchers are told: %v, and nodes: %v", len(out), watchersKnow, nodesKnow)
		}
		if inst := b.instances[a.head.Node.UUID]; len(inst.log.slots) != want || inst.isBehind() || len(b.find("bob")) == 0 {
			t.Errorf("the replica has %d actors, want %d", len(inst.log.slots), want)
		}
	}
	for range maxBulkEvents + 2 {
		a.log.Seq++
		a.log.Put(&op{Seq: a.log.Seq, Actor: identity.New(), Name: "bob"})
	}
	pull(maxBulkEvents + 2)
	for actor := range a.log.Entries {
		if len(a.log.Entries) > 1 {
			a.log.Seq++
			a.log.Drop(actor)
		}
	}
	pull(1)
}

func TestCore_pullsNoLargeLogWhileItsOperationsArrive(t *testing.T) {
	t.Parallel()
	b, a := newBench(t, 1), authorWith(1, maxBulkEvents+1)
	b.receiveLog(a)
	for i := range byte(3) {
		a.write(op{Actor: testUUID('a', i), Name: "bob"})
	}
	b.take()
	b.now = b.now.Add(pullEvery)
	b.receive(a.deltas[0])
	b.hearOf(a.deltas[2].Head)
	b.wantSent("when gossip is ahead of the operations", kindPull, 0)
	b.now = b.now.Add(pullEvery)
	b.receive(a.deltas[2])
	b.wantSent("after a gap", kindPull, 1)
}

func TestRegistry_catchesUpWithABusyNodeByOneSnapshot(t *testing.T) {
	t.Parallel()
	r, a := newRegistry(benchBeat), authorWith(1, 1)
	write := func(count int) {
		for range count {
			a.log.Seq++
			step := op{Seq: a.log.Seq, Actor: countedUUID(0), Name: "bob"}
			a.log.Put(&step)
			r.merge(epoch, update{Head: a.log.Stamp(a.head), Ops: []op{step}}, true)
		}
	}
	write(maxAhead + 1)
	inst := r.instances[a.head.Node.UUID]
	if len(inst.ahead) > maxAhead {
		t.Errorf("%d operations wait, want at most %d", len(inst.ahead), maxAhead)
	}
	snapshot := a.log.Snapshot(a.head, partSize)[0]
	write(5000)
	r.merge(epoch, snapshot, true)
	if inst.log.progress != a.log.progress || inst.ahead != nil {
		t.Errorf("the replica is at %v, want %v; %d operations wait", inst.log.progress, a.log.progress, len(inst.ahead))
	}
}

func TestCore_pausesBetweenSnapshotsOfALargeReplica(t *testing.T) {
	t.Parallel()
	b, a := newBench(t, 1), authorWith(1, maxBulkEvents+1)
	b.receiveLog(a)
	b.take()
	for range 2 {
		for range 3 {
			b.step(input{via: testUUID('r', 1).String(), message: &message{Kind: kindPull, Node: a.head.Node.UUID}})
		}
		b.wantSent("after three pulls at once", kindUpdate, 1)
		b.now = b.now.Add(pullEvery)
	}
}
