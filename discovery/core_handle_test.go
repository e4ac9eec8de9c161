package discovery

import (
	"encoding/binary"
	"strconv"
	"testing"

	"github.com/tandem-actors/tandem/identity"
)

// authorWith returns an instance with n actors. It keeps no updates, so it suits large numbers.
func authorWith(node byte, n int) *author {
	a := newAuthor(node)
	for i := range n {
		a.log.Seq++
		a.log.Put(&op{Seq: a.log.Seq, Actor: countedUUID(i), Name: "a" + strconv.Itoa(i)})
	}
	return a
}

func countedUUID(n int) identity.UUID {
	id := testUUID('c', 0)
	binary.BigEndian.PutUint32(id[8:], uint32(n))
	return id
}

// receive delivers updates from their own instance.
func (b *bench) receive(updates ...update) {
	for _, u := range updates {
		b.step(input{message: &message{Kind: kindUpdate, Update: &u}, subject: b.subjects.Log(u.Head.Node.UUID.String())})
	}
}

// receiveLog delivers the whole log of a, and returns its instance.
func (b *bench) receiveLog(a *author) *instance {
	b.receive(a.log.Snapshot(a.head, partSize)...)
	return b.instances[a.head.Node.UUID]
}

// hearOf delivers the state of another registrar that knows h.
func (b *bench) hearOf(h head) {
	b.step(input{via: testUUID('r', 1).String(), message: &message{Kind: kindState, Heads: []sighting{{Head: h}}}})
}

// hearOfEviction delivers another registrar's tombstone for a.
func (b *bench) hearOfEviction(a *author) {
	b.addTombstone(b.now, tombstone{Node: a.head.Node, At: b.now.UnixNano()})
}

// wantSent checks how many messages of a kind the core has sent, and discards all outputs.
func (b *bench) wantSent(when string, k messageKind, want int) {
	b.Helper()
	got := 0
	for _, o := range b.take() {
		if len(o.messages) > 0 && o.messages[0].Kind == k {
			got++
		}
	}
	if got != want {
		b.Errorf("%s: %d messages of kind %d, want %d", when, got, k, want)
	}
}

func TestCore_ignoresAHeadWithAnotherEpoch(t *testing.T) {
	t.Parallel()
	b, a := newBench(t, 1), authorWith(1, 1)
	b.receiveLog(a)
	b.take()
	forged := head{Node: a.head.Node, Epoch: a.head.Epoch + 1, Seq: 9}
	b.receive(update{Head: forged})
	b.hearOf(forged)
	if out := b.take(); len(out) > 0 {
		t.Errorf("the core reacts with %+v", out)
	}
}

func TestCore_gossipsOnlyNewHeadsAndPacesThem(t *testing.T) {
	t.Parallel()
	b, a := newBench(t, 1), newAuthor(1)
	for i := range 3 {
		a.write(op{Actor: countedUUID(i), Name: "a"})
	}
	b.receive(a.deltas...)
	b.wantSent("for three changes at once", kindUpdate, 1)
	b.pass(headGossipInterval)
	b.wantSent("after the interval", kindUpdate, 1)
	b.beats(2*benchBeat, a)
	b.wantSent("without a change", kindUpdate, 0)
}

func TestCore_tellsARegistrarThatItsInstanceIsDead(t *testing.T) {
	t.Parallel()
	b, a := newBench(t, 1), newAuthor(1)
	b.hearOfEviction(a)
	b.hearOf(a.head)
	b.wantSent("for the head of an evicted instance", kindTombstone, 1)
}

func TestCore_pacesPullsAndEndsThemAtAnEviction(t *testing.T) {
	t.Parallel()
	b, a := newBench(t, 0), authorWith(1, 1)
	b.heartbeat(a)
	b.heartbeat(a)
	b.wantSent("for two heartbeats at once", kindPull, 1)
	b.now = b.now.Add(pullEvery)
	inst := b.heartbeat(a)
	b.wantSent("after the interval", kindPull, 1)
	b.hearOfEviction(a)
	asked := inst.pulledAt
	b.pull(b.now.Add(pullEvery), inst)
	if !inst.pulledAt.Equal(asked) {
		t.Error("the core pulls the log of an evicted instance")
	}
}

func TestCore_exchangesALargeStateInTurns(t *testing.T) {
	t.Parallel()
	b := newBench(t, 1)
	for i := range stateHeads + 1 {
		b.observe(b.now, head{Node: identity.NodeID{Name: "n" + strconv.Itoa(i), UUID: countedUUID(i)}}, true)
	}
	named := make(map[identity.NodeID]bool)
	for range 2 {
		heads := b.state(b.now).Heads
		if len(heads) != stateHeads {
			t.Fatalf("the state has %d heads, want %d", len(heads), stateHeads)
		}
		for _, s := range heads {
			named[s.Head.Node] = true
		}
	}
	if len(named) != stateHeads+1 {
		t.Errorf("two exchanges name %d instances, want all", len(named))
	}
}

func TestCore_takesALogOnlyOnTheSubjectOfItsNode(t *testing.T) {
	t.Parallel()
	b, a := newBench(t, 0), newAuthor(1)
	b.step(input{message: &message{Kind: kindUpdate, Update: &update{Head: a.head}}, subject: a.head.Node.UUID.String()})
	if len(b.instances) > 0 {
		t.Error("the core accepts a subject without the prefix of logs")
	}
}
