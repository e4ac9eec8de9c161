package transport

import (
	"bytes"
	"testing"
	"time"
)

func TestLink_idleEpochEndsInSilence(t *testing.T) {
	w := newWorld(t, 1, time.Minute)
	a, b := w.ends[0], w.ends[1]
	w.run(100)
	w.heal()
	epoch := a.link(w).epoch
	w.now = w.now.Add(epochIdle)
	w.trySend(a, Data, 1)
	w.heal()
	w.check()
	if got := a.link(w).epoch; got <= epoch {
		t.Errorf("epoch %d after a minute, %d before", got, epoch)
	}
	w.now = w.now.Add(forgetAfter) // Now the receiver forgets, too.
	b.sweep(w.now)
	if len(b.peers) != 0 {
		t.Error("a quiet peer was not forgotten")
	}
	w.trySend(a, Data, 1)
	w.trySend(b, Data, 1)
	w.heal()
	w.check()
}

// A node with a long grace resends its batches after a long outage. The peer must recognize them as duplicates, even
// if it has swept its table meanwhile.
func TestLink_sweptPeersRepeatNothing_H19(t *testing.T) {
	w := newWorld(t, 1, time.Hour)
	a, b := w.ends[0], w.ends[1]
	w.trySend(a, Data, 1)
	for range 10 { // It arrives; its ack is still to come.
		w.step()
	}
	if b.received[Data] != 1 {
		t.Fatal("nothing was received")
	}
	w.isCut = true
	for range 3 * forgetAfter / time.Second {
		w.now = w.now.Add(time.Second)
		w.step()
	}
	b.sweep(w.now)
	w.isCut = false
	w.heal()
	w.check()
}

func TestLink_epochLastsWhileBatchesAreInFlight(t *testing.T) {
	w := newWorld(t, 1, time.Hour)
	a := w.ends[0]
	w.trySend(a, Data, 1)
	w.heal()
	epoch := a.link(w).epoch
	w.trySend(a, Data, 1)
	w.cutFor(10)
	w.now = w.now.Add(2 * epochIdle)
	w.trySend(a, Data, 1)
	w.heal()
	w.check()
	if got := a.link(w).epoch; got != epoch {
		t.Errorf("epoch %d, want still %d", got, epoch)
	}
}

func TestLink_refusedBatchIsTriedAgainSoon(t *testing.T) {
	w := newWorld(t, 1, time.Hour)
	a := w.ends[0]
	w.refuse = 1
	w.trySend(a, Data, 1)
	w.step()
	w.refuse = 0
	w.wantArrived(a, int((downDelay + 5*time.Millisecond).Milliseconds()))
	w.heal()
	w.check()
}

func TestLink_resendsAllWhenTheBusRecovers_H18(t *testing.T) {
	w := newWorld(t, 1, time.Hour)
	a := w.ends[0]
	w.isCut = true
	w.trySend(a, Control, 1) // The bus accepts this frame, and loses it with its connection.
	w.step()
	w.isCut, w.refuse = false, 1
	w.trySend(a, Data, 1)
	w.step()
	w.refuse = 0
	w.wantArrived(a, int((downDelay + 5*time.Millisecond).Milliseconds()))
	w.heal()
	w.check()
}

func TestLink_ackMayOvertakePublish(t *testing.T) {
	w := newWorld(t, 1, time.Hour)
	a, b := w.ends[0], w.ends[1]
	w.trySend(a, Data, 100)
	msg, _ := a.take(w.now)
	before := bytes.Clone(msg.data)
	w.arrive(b, Data, msg.data)
	h := header{sender: b.self, acks: [2]ack{Data: {a.link(w).epoch, 1, false}}}
	w.arrive(a, Control, h.append(nil))
	w.trySend(a, Data, 200)
	if !bytes.Equal(msg.data, before) {
		t.Error("a batch was overwritten while it was being published")
	}
	a.published(w.now, msg, nil)
	w.heal()
	w.check()
	if len(a.spare) != 2 {
		t.Errorf("%d buffers for reuse, want 2", len(a.spare))
	}
}

func TestLink_lateEpochsAreDropped_H21(t *testing.T) {
	w := newWorld(t, 1, time.Hour)
	a, b := w.ends[0], w.ends[1]
	var late []byte // The second batch of the first epoch.
	for range 2 {
		w.trySend(a, Data, 1)
		msg, _ := a.take(w.now)
		late = bytes.Clone(msg.data)
		a.published(w.now, msg, nil)
	}
	a.forget(a.link(w))
	w.trySend(a, Data, 1) // The first of the second.
	w.heal()
	if b.reported != 1 || b.received[Data] != 3 {
		t.Fatalf("%d losses, %d received", b.reported, b.received[Data])
	}
	w.arrive(b, Data, late)
	if b.stats.Duplicates != 1 || b.reported != 1 || b.received[Data] != 3 {
		t.Errorf("a batch of an epoch that is over was not dropped: %+v", b.stats)
	}
}

func TestLink_mutualForgetTerminates(t *testing.T) {
	w := newWorld(t, 1, time.Hour)
	w.run(50)
	for _, e := range w.ends {
		e.forget(e.link(w))
	}
	w.heal()
	for _, e := range w.ends {
		if e.reported != 1 || e.gaveUp != 0 || e.epochs != 2 {
			t.Errorf("%d losses reported, %d given up, %d epochs; want 1, 0, 2", e.reported, e.gaveUp, e.epochs)
		}
	}
	w.now = w.now.Add(epochIdle)
	w.trySend(w.ends[0], Data, 1)
	w.heal()
	if w.ends[1].reported != 1 || w.ends[0].epochs != 3 {
		t.Error("a loss was reported twice, in a new epoch")
	}
	w.checkTables()
}

func TestLink_unreachablePeerLearnsOfTheLossLater(t *testing.T) {
	w := newWorld(t, 1, time.Second)
	a, b := w.ends[0], w.ends[1]
	w.trySend(a, Data, 1)
	w.cutFor(5000)
	if a.gaveUp != 1 || a.stats.FramesLost != 1 {
		t.Errorf("given up %d times, %d frames lost, want 1 and 1", a.gaveUp, a.stats.FramesLost)
	}
	if len(a.timers) != 0 || !a.wakeAt.IsZero() {
		t.Error("still sending to a peer that does not answer")
	}
	w.trySend(a, Data, 1)
	w.heal()
	if b.reported != 1 || b.received[Data] != 2 {
		t.Errorf("%d losses reported, frame %d received, want 1 and 2", b.reported, b.received[Data])
	}
}

func TestLink_survivesAPauseOfItsOwnProcess(t *testing.T) {
	w := newWorld(t, 1, time.Second)
	w.trySend(w.ends[0], Data, 1)
	w.step()
	w.now = w.now.Add(time.Hour) // The ack is waiting in the socket.
	w.step()
	w.heal()
	w.check()
}

func TestLink_slowIsNotLost(t *testing.T) {
	w := newWorld(t, 1, time.Second)
	a, b := w.ends[0], w.ends[1]
	w.widen(a)
	for range 10 {
		w.trySend(a, Data, batchSize)
	}
	var late []outMsg
	for msg, ok := a.take(w.now); ok; msg, ok = a.take(w.now) {
		msg.data = bytes.Clone(msg.data)
		late = append(late, msg)
		a.published(w.now, msg, nil)
	}
	for _, msg := range late { // The last one takes nine times the grace.
		w.arrive(b, Data, msg.data)
		b.queueAck(b.link(w))
		w.step()
		w.cutFor(900)
	}
	w.heal()
	w.check()
}

func TestLink_dueAckDoesNotSpin(t *testing.T) {
	w := newWorld(t, 1, time.Hour)
	a, b := w.ends[0], w.ends[1]
	w.trySend(a, Data, 1)
	w.step()
	b.isDown, b.downUntil = true, w.now.Add(time.Second)
	w.now = w.now.Add(2 * ackDelay)
	b.tick(w.now)
	if !b.wakeAt.After(w.now) {
		t.Errorf("the next tick is %v from now", b.wakeAt.Sub(w.now))
	}
	b.isDown = false
	w.heal()
	w.check()
}
