package transport

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

func TestTable_smallBatchesDoNotAllocate(t *testing.T) {
	w := newWorld(t, 1, time.Hour)
	a, b := w.ends[0], w.ends[1]
	frame, l := make([]byte, 128), &a.link(w).lanes[Data]
	back := b.link(w)
	pass := func(from, to *worldEnd, p *peer) {
		msg, _ := from.take(w.now)
		h, _, _ := parseBatch(msg.data)
		to.receive(w.now, p, Data, &h, len(msg.data))
		from.published(w.now, msg, nil)
	}
	if n := testing.AllocsPerRun(1000, func() {
		a.put(l, nil, frame, batchSize)
		pass(a, b, back)
		b.queueAck(back)
		pass(b, a, l.peer)
	}); n != 0 || a.unacked != 0 || b.stats.AcksSent == 0 {
		t.Errorf("%v allocations for a batch and its ack, %d bytes kept", n, a.unacked)
	}
}

func TestTable_ackTravelsWithWaitingData(t *testing.T) {
	w := newWorld(t, 1, time.Hour)
	a, b := w.ends[0], w.ends[1]
	w.trySend(a, Data, 1)
	msg, _ := a.take(w.now)
	w.arrive(b, Data, msg.data)
	a.published(w.now, msg, nil)
	w.trySend(b, Data, 1)
	b.queueAck(b.link(w))
	if msg, _ := b.take(w.now); msg.lane == nil || msg.acks[Data].number != 1 || b.stats.AcksSent != 0 {
		t.Errorf("took %+v, want the data with the ack", msg)
	}
}

func TestTable_refusesNewPeersWhenFull(t *testing.T) {
	w := newWorld(t, 1, time.Minute)
	w.run(50)
	w.heal()
	e := w.ends[0]
	flood := func(n int) {
		for i := range n {
			h := header{sender: identity.UUID{9, byte(i), byte(i >> 8), byte(i >> 16)}, epoch: 1, number: 1}
			if p := e.peerForReceive(w.now, h.sender); p != nil {
				e.receive(w.now, p, Data, &h, 20)
			}
		}
	}
	flood(3 * maxPeers)
	if len(e.peers) != maxPeers || e.stats.Refused != 2*maxPeers+1 {
		t.Errorf("%d peers, %d refused, want %d and %d", len(e.peers), e.stats.Refused, maxPeers, 2*maxPeers+1)
	}
	w.run(50) // The old ones are not affected.
	e.ackQueue = list[*peer]{}
	w.now = w.now.Add(2 * forgetAfter)
	for range 100 {
		e.tick(w.now)
		for msg, ok := e.take(w.now); ok; msg, ok = e.take(w.now) {
			e.published(w.now, msg, nil)
		}
		w.now = w.now.Add(ackDelay)
	}
	if e.peerForReceive(w.now, identity.UUID{10}) == nil || len(e.peers) > 2 {
		t.Errorf("%d peers after minutes of quiet, or no room for a new one", len(e.peers))
	}
}

func TestTable_tooLargeGivesUp_H22(t *testing.T) {
	w := newWorld(t, 1, time.Hour)
	a := w.ends[0]
	w.trySend(a, Data, 1)
	msg, _ := a.take(w.now)
	tooLarge := &fault.TooLarge{Size: 2, Limit: 1}
	a.published(w.now, msg, fmt.Errorf("publish: %w", tooLarge))
	if len(a.losses) != 1 || !errors.Is(a.losses[0].err, tooLarge) || a.isDown {
		t.Errorf("losses %v, want one for a batch that can never be sent", a.losses)
	}
	w.heal()
	if w.ends[1].reported != 1 {
		t.Error("the peer was not told")
	}
}

func TestTable_peersTakeTurns_F15(t *testing.T) {
	tab := newTable("r", identity.UUID{1}, time.Hour)
	now := time.Unix(1e9, 0)
	laneOf := func(id byte, class Class) *lane {
		return &tab.peerForSend(time.Now, identity.UUID{id}).lanes[class]
	}
	lanes := []*lane{laneOf(2, Data), laneOf(3, Data), laneOf(4, Control)}
	for range 2 {
		for _, l := range lanes {
			widen(now, tab, l)
			tab.put(l, nil, make([]byte, batchSize), batchSize)
		}
	}
	for i, want := range []int{2, 2, 0, 1, 0, 1} {
		msg, _ := tab.take(now)
		if msg.lane != lanes[want] {
			t.Errorf("turn %d is not lane %d's", i, want)
		}
		tab.published(now, msg, nil)
	}
}

// H-14: control frames for many peers that do not answer delay neither data nor acknowledgments for other peers.
func TestTable_deadPeersDelayNoOthers_H14(t *testing.T) {
	tab := newTable("r", identity.UUID{1}, time.Hour)
	now := time.Unix(1e9, 0)
	for i := range 4 * maxControlStreak {
		tab.put(&tab.peerForSend(time.Now, identity.UUID{3, byte(i), byte(i >> 8)}).lanes[Control], nil, []byte("x"), batchSize)
	}
	alive := &tab.peerForSend(time.Now, identity.UUID{2}).lanes[Data]
	sender := tab.peerForReceive(now, identity.UUID{4})
	for n := range uint64(3) {
		tab.put(alive, nil, []byte("x"), batchSize)
		tab.receive(now, sender, Data, &header{sender: sender.id, epoch: 1, number: n + 1}, 20)
		tab.queueAck(sender)
		for turn, left := 1, 2; left > 0; turn++ {
			msg, ok := tab.take(now)
			if !ok || turn > maxControlStreak+3 {
				t.Fatalf("round %d: after %d turns, %d of the data and the ack have not left", n, turn, left)
			}
			tab.published(now, msg, nil)
			if msg.lane == alive || msg.peer == sender {
				left--
			}
		}
	}
}

// A peer whose acknowledgment is queued is not checked again before that has left. Checking
// thousands of them would keep the writer from sending any.
func TestTable_acksThatWaitCostNothing(t *testing.T) {
	tab := newTable("r", identity.UUID{1}, time.Hour)
	now := time.Unix(1e9, 0)
	const peers = 100
	for i := range peers {
		p := tab.peerForReceive(now, identity.UUID{2, byte(i)})
		tab.receive(now, p, Data, &header{sender: p.id, epoch: 1, number: 1}, 20)
	}
	now = now.Add(ackDelay)
	tab.tick(now)
	if len(tab.timers) != 0 || !tab.wakeAt.IsZero() {
		t.Errorf("%d peers are to be looked at again, at %v", len(tab.timers), tab.wakeAt)
	}
	for range peers {
		msg, ok := tab.take(now)
		if !ok || msg.acks[Data].number != 1 {
			t.Fatalf("took %+v, want an ack", msg)
		}
		tab.published(now, msg, nil)
	}
	if msg, ok := tab.take(now); ok {
		t.Errorf("took %+v as well", msg)
	}
}
