package transport

import (
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestLink_deliversOnceAndInOrder_H18(t *testing.T) {
	t.Parallel()
	deliverOverABadBus(t, 5)
}

func TestLongLink_deliversOnceAndInOrder(t *testing.T) {
	t.Parallel()
	deliverOverABadBus(t, 50*testkit.Long(t))
}

// deliverOverABadBus runs that many random histories in which the bus drops, repeats, refuses and reorders batches.
func deliverOverABadBus(t *testing.T, runs int) {
	for seed := range uint64(runs) {
		w := newWorld(t, seed, time.Hour)
		w.drop = w.random.Float64() * 0.3
		w.duplicate = w.random.Float64() * 0.3
		w.refuse = w.random.Float64() * 0.1
		w.delay = w.random.IntN(30)
		for range 1 + w.random.IntN(4) {
			w.run(w.random.IntN(500))
			w.isCut = !w.isCut
		}
		w.heal()
		w.check()
		if t.Failed() {
			t.Fatalf("seed %d:\n%s", seed, w)
		}
	}
}

func TestLink_lossIsReportedBeforeWhatFollows_H19(t *testing.T) {
	t.Parallel()
	loseTheLink(t, 2)
}

func TestLongLink_lossIsReportedBeforeWhatFollows(t *testing.T) {
	t.Parallel()
	loseTheLink(t, 20*testkit.Long(t))
}

// loseTheLink runs that many random histories in which an end forgets the other, or is cut off for too long.
func loseTheLink(t *testing.T, runs int) {
	var reported, gaveUp int
	for seed := range uint64(runs) {
		w := newWorld(t, seed, 2*time.Second)
		w.drop = w.random.Float64() * 0.5
		w.duplicate = w.random.Float64() * 0.3
		w.delay = w.random.IntN(30)
		for range 6 {
			w.run(w.random.IntN(300))
			switch w.random.IntN(4) {
			case 0:
				e := w.ends[w.random.IntN(2)]
				e.forget(e.link(w))
			case 1:
				w.isCut = true
				for range 25 { // 2.5 s are longer than the grace.
					w.run(10)
					for range 90 {
						w.step()
					}
				}
				w.isCut = false
			}
		}
		w.heal()
		for _, e := range w.ends { // One more frame reveals a loss at the very end.
			w.trySend(e, Control, 1)
			w.trySend(e, Data, 1)
			reported, gaveUp = reported+e.reported, gaveUp+e.gaveUp
		}
		w.heal()
		for _, e := range w.ends {
			if e.received != e.peer.sent {
				t.Fatalf("seed %d: received %v, want %v at the end", seed, e.received, e.peer.sent)
			}
		}
		w.checkTables()
	}
	if reported < runs/2 || gaveUp < runs/2 {
		t.Errorf("%d losses reported, %d given up: too few for the test to prove anything", reported, gaveUp)
	}
}

func TestLink_perfectBusCostsNothing(t *testing.T) {
	w := newWorld(t, 1, time.Hour)
	w.run(2000)
	w.heal()
	w.check()
	for _, e := range w.ends {
		if s := e.stats; s.BatchesResent+s.Duplicates+s.Gaps != 0 {
			t.Errorf("%+v: sent again what had arrived", s)
		}
	}
}

func TestLink_acksTravelWithData(t *testing.T) {
	w := newWorld(t, 1, time.Hour)
	for i := range 3000 {
		w.trySend(w.ends[i%2], Data, 100)
		w.step()
	}
	w.heal()
	for _, e := range w.ends {
		if e.stats.AcksSent > 1 { // Only the last batch needs an ack of its own.
			t.Errorf("%d acks by themselves", e.stats.AcksSent)
		}
	}
}

func TestLink_gapIsReportedAtOnceAndOnce_H19(t *testing.T) {
	w := newWorld(t, 1, time.Hour)
	a, b := w.ends[0], w.ends[1]
	w.widen(a)
	w.lose(a, 2)
	w.wantArrived(a, 3)
	w.heal()
	w.check()
	w.delay = 0
	before := a.stats.BatchesResent
	w.lose(a, 3)
	acks := b.stats.AcksSent
	w.isCut = true // The report is lost; more batches come out of order.
	w.step()
	w.isCut = false
	for range 30 {
		w.trySend(a, Data, batchSize)
		w.step()
	}
	if n := b.stats.AcksSent - acks; n > 4 {
		t.Errorf("%d reports of one gap within 30 ms", n)
	}
	w.heal()
	w.check()
	if n := a.stats.BatchesResent - before; n > 60 {
		t.Errorf("%d batches sent again for one that was lost", n)
	}
}

func TestLink_refusedAckIsSentLater(t *testing.T) {
	w := newWorld(t, 1, time.Hour)
	a, b := w.ends[0], w.ends[1]
	w.trySend(a, Data, 1)
	w.step()
	w.refuse = 1
	for range 40 { // The ack is due, and refused.
		w.step()
	}
	w.refuse = 0
	if !b.isDisconnected || a.unacked == 0 {
		t.Fatal("no ack was refused")
	}
	for range 100 {
		w.step()
	}
	if a.unacked != 0 || a.stats.BatchesResent != 0 {
		t.Errorf("%d bytes kept, %d batches sent again; want the ack before that", a.unacked, a.stats.BatchesResent)
	}
	w.heal()
	w.check()
}

func TestLink_reconnectTriggersResend_H18(t *testing.T) {
	for who := range 2 { // The sender, the receiver.
		w := newWorld(t, 1, time.Hour)
		a := w.ends[0]
		w.trySend(a, Data, 1)
		w.heal()
		w.lose(a, 1)
		w.step()
		w.ends[who].restore(w.now)
		w.wantArrived(a, 3)
		w.heal()
		w.check()
	}
}

func TestLink_lateAndFalseAcksAreIgnored_H14(t *testing.T) {
	w := newWorld(t, 1, time.Hour)
	a, b := w.ends[0], w.ends[1]
	w.run(100)
	w.heal()
	epoch, last := a.link(w).epoch, a.link(w).lanes[Data].last
	w.isCut = true
	w.trySend(a, Data, 1)
	w.step()
	w.isCut = false
	for _, acked := range []ack{
		{epoch, last - 1, true},      // It reports a gap that is closed.
		{epoch, last + 2, false},     // This batch was never sent.
		{epoch + 1, last + 1, false}, // This epoch does not exist.
	} {
		h := header{sender: b.self, acks: [2]ack{Data: acked}}
		w.arrive(a, Control, h.append(nil))
		w.step()
	}
	if a.unacked == 0 || a.stats.BatchesResent != 0 {
		t.Errorf("%d bytes kept, %d batches sent again, want 1 and 0", a.unacked, a.stats.BatchesResent)
	}
	for range 3 { // The same gap is reported three times.
		h := header{sender: b.self, acks: [2]ack{Data: {epoch, last, true}}}
		w.isCut = true
		w.arrive(a, Control, h.append(nil))
		w.step()
		w.isCut = false
	}
	if a.stats.BatchesResent != 1 {
		t.Errorf("%d batches sent again, want 1", a.stats.BatchesResent)
	}
	w.heal()
	w.run(100)
	w.heal()
	w.check()
}

func TestLink_muchIsAcknowledgedAtOnce(t *testing.T) {
	for what, c := range map[string]struct{ batches, size int }{
		"bytes":   {ackBytes/batchSize + 1, batchSize},
		"batches": {ackBatches, 1},
	} {
		w := newWorld(t, 1, time.Hour)
		a := w.ends[0]
		w.widen(a)
		for range c.batches {
			w.trySend(a, Data, c.size)
			msg, _ := a.take(w.now)
			w.publish(a, msg)
			a.published(w.now, msg, nil)
		}
		w.wantArrived(a, 3)
		if acks := w.ends[1].stats.AcksSent; acks == 0 {
			t.Errorf("no ack by itself after many %s", what)
		}
		w.heal()
		w.check()
	}
}

func TestLink_windowIsBounded(t *testing.T) {
	slow(t, "simulates gigabytes of traffic")
	w := newWorld(t, 1, time.Hour)
	e := w.ends[0]
	flood := func() {
		for range 3000 {
			w.trySend(e, Data, 10_000)
			w.trySend(e, Control, 100)
			w.step()
		}
	}
	l := &e.link(w).lanes[Data]
	for _, bound := range []int{initialWindow, maxWindow} { // Before and after the link's speed is measured.
		w.isCut = true
		flood()
		if l.cost < bound || l.cost > bound+2*batchSize || l.size < dataQueueLimit || l.size > dataQueueLimit+2*batchSize {
			t.Errorf("%d bytes kept, %d waiting, want %d and 1 MiB", l.cost, l.size, bound)
		}
		w.isCut = false
		for range 1000 {
			for range 100 {
				w.trySend(e, Data, 10_000)
			}
			w.step()
		}
	}
	w.heal()
	w.check()
}

// H-02: what a link cannot carry waits at its sender, where it holds up nothing else. Nothing is
// sent twice because its acknowledgment takes longer.
func TestLink_H02_slowLinkHasNoLongQueue(t *testing.T) {
	slow(t, "simulates a minute of full load")
	for _, rate := range []int{125, 1250, 12_500} { // 1, 10 and 100 Mbit/s.
		w := newWorld(t, 1, time.Hour)
		w.rate = rate
		a, b := w.ends[0], w.ends[1]
		var queue []time.Duration
		const seconds = 20
		for range seconds * 1000 {
			for range 20 {
				w.trySend(a, Data, 1000)
			}
			w.step()
			queue = append(queue, a.busyTill.Sub(w.now))
		}
		slices.Sort(queue[len(queue)/2:])
		longest := queue[len(queue)-1]
		received := int(b.received[Data]) * 1000
		t.Logf("%d kB/s: queue of %v at most, %d %% of the rate used", rate, longest, received/(10*seconds*rate))
		if limit := 2*paceSlack + time.Duration(minWindow+batchSize)*time.Millisecond/time.Duration(rate); longest > limit {
			t.Errorf("%d kB/s: a queue of %v, want %v at most", rate, longest, limit)
		}
		if received < seconds*1000*rate*8/10 {
			t.Errorf("%d kB/s: received %d bytes in %d s", rate, received, seconds)
		}
		if n := a.stats.BatchesResent; n > 5 {
			t.Errorf("%d kB/s: %d batches sent again", rate, n)
		}
		w.rate = 0
		w.heal()
		w.check()
	}
}

// The round trip may be longer after either end has moved to another broker. The link must not mistake that for a
// queue, and regains its throughput.
func TestLongLink_throughputSurvivesALongerRoute(t *testing.T) {
	t.Parallel()
	testkit.Long(t)
	t.Run("sender", func(t *testing.T) { testLongerRoute(t, 0) })
	t.Run("receiver", func(t *testing.T) { testLongerRoute(t, 1) })
}

func testLongerRoute(t *testing.T, moved int) {
	w := newWorld(t, 1, time.Hour)
	a := w.ends[0]
	load := func(seconds int) int {
		before := a.peer.received[Data]
		for range seconds * 1000 {
			for range 10 {
				w.trySend(a, Data, 10_000)
			}
			w.step()
		}
		return int(a.peer.received[Data]-before) * 10_000 / seconds
	}
	load(2)
	w.latency = 60
	w.ends[moved].restore(w.now)
	load(5)
	if rate, want := load(2), maxWindow/2/(2*w.latency)*1000; rate < want {
		t.Errorf("%d bytes in a second, want %d", rate, want)
	}
	w.heal()
	w.check()
}

func TestLink_silenceIsProbedWithOneBatch(t *testing.T) {
	w := newWorld(t, 1, time.Hour)
	e := w.ends[0]
	w.isCut = true
	for range 100 {
		w.trySend(e, Data, 60_000)
		w.step()
	}
	published := e.stats.BatchesSent
	w.cutFor(3000)
	// After 0.2 s, 0.6 s, 1.4 s, and then each second; the first hundred steps count.
	if n := e.stats.BatchesResent; e.stats.BatchesSent != published || n < 4 || n > 5 {
		t.Errorf("%d batches sent again in 3 s, want the oldest 4 or 5 times", n)
	}
	w.heal()
	w.check()
}
