package transport

import (
	"testing"
	"time"
)

// widen gives l the window of a link that has proved to be fast.
func widen(now time.Time, t *table, l *lane) {
	t.ensureEpoch(now, l.peer)
	l.pace = pace{limit: 2 * ackBytes, usedAt: now}
}

func (w *world) widen(e *worldEnd) { widen(w.now, e.table, &e.link(w).lanes[Data]) }

func TestLink_fullLinkLosesAndRepeatsNothing(t *testing.T) {
	t.Parallel()
	for _, class := range []Class{Data, Control} {
		w := newWorld(t, 1, defaultGrace)
		w.rate, w.latency = 32, 300 // 256 kbit/s.
		a, b := w.ends[0], w.ends[1]
		w.trySend(a, Control, 1) // It opens the context.
		for range 700 {
			w.step()
		}
		for range 15 {
			w.trySend(a, class, 2*batchSize)
		}
		for i := range 45_000 {
			if i%500 == 0 {
				w.trySend(b, Control, 1)
			}
			w.step()
			for _, l := range []*lane{&a.link(w).lanes[class], &b.link(w).lanes[Control]} {
				if silence := w.now.Sub(l.waitingSince); l.window.first != nil && silence > 3*time.Second+l.slack(w.now) {
					t.Fatalf("class %d: a silence of %v, want the LinkTimeout of a node and the slack at most", class, silence)
				}
			}
			if queue := a.busyTill.Sub(w.now); queue > 4500*time.Millisecond {
				t.Fatalf("class %d: a queue of %v, want two batches at most", class, queue)
			}
		}
		if a.gaveUp+b.gaveUp > 0 || b.received != a.sent {
			t.Errorf("class %d: want 15 frames and no loss, got\n%v", class, w)
		}
	}
}

func TestLink_silenceGainsNoSlack(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, defaultGrace)
	a := w.ends[0]
	for range 100 {
		w.trySend(a, Data, batchSize)
		w.step()
	}
	w.trySend(a, Data, batchSize)
	w.cutFor(3100)
	if slack := a.link(w).lanes[Data].slack(w.now); slack != 0 {
		t.Errorf("a fast link has a slack of %v, want none", slack)
	}
}

// A supervisor starts an actor again when the grace of its node has passed.
func TestLink_slackDoesNotProlongTheGrace(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 3*time.Second)
	a := w.ends[0]
	a.link(w).gauge.Add(w.now, 2*time.Second, true)
	w.trySend(a, Control, 1)
	w.cutFor(3100)
	if a.gaveUp != 1 {
		t.Errorf("a slow link was given up %d times within its grace, want once", a.gaveUp)
	}
}

func TestLink_windowGrowsWithoutDelayAfterEachPause(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, defaultGrace)
	a, b := w.ends[0], w.ends[1]
	for range 3 {
		began := w.now
		for range 15 {
			w.trySend(a, Data, 2*batchSize)
		}
		for b.received != a.sent && w.now.Sub(began) < time.Second {
			w.step()
		}
		const roundTrip = 2 * time.Millisecond
		if took := w.now.Sub(began); took > 5*roundTrip {
			t.Errorf("a megabyte takes %v, want five round trips of %v at most", took, roundTrip)
		}
		for w.now.Sub(began) < paceLasts+time.Second {
			w.step()
		}
	}
}
