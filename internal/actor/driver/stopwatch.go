package driver

import (
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/internal/actor/mailbox"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// Two readings of the clock would slow a [LocalCall] by a tenth. So only the first of them in each heartbeat are all
// timed. After that, one stands for sampleWeight calls.
const (
	alwaysTimed  = 256
	sampleWeight = 61 // A prime, so that calls that take turns are all met.
)

// A stopwatch times an endpoint, and says whether it waits in a mailbox. It is a packed reading, because a LocalCall has
// room for only one word. Only the goroutine of the endpoint sets it, once that runs.
type stopwatch struct{ packed atomic.Int64 }

// A reading is the state of a stopwatch.
type reading struct {
	at        time.Duration // When the endpoint began to run or to wait, since [Host].Born.
	weight    int64         // For how many calls it stands: 0 if it is not timed, 1, or sampleWeight.
	isWaiting bool
}

// The bits of a stopwatch below its time.
const (
	waitingBit = 1 << iota
	timedBit
	sampleBit
	timeShift = iota
)

func (w *stopwatch) set(r reading) {
	packed := int64(r.at) << timeShift
	if r.isWaiting {
		packed |= waitingBit
	}
	if r.weight > 0 {
		packed |= timedBit
	}
	if r.weight > 1 {
		packed |= sampleBit
	}
	w.packed.Store(packed)
}

func (w *stopwatch) get() reading {
	packed := w.packed.Load()
	r := reading{at: time.Duration(packed >> timeShift), isWaiting: packed&waitingBit != 0}
	if packed&sampleBit != 0 {
		r.weight = sampleWeight
	} else if packed&timedBit != 0 {
		r.weight = 1
	}
	return r
}

// isSet reports whether the endpoint is timed or waits.
func (w *stopwatch) isSet() bool { return w.packed.Load() != 0 }

func (w *stopwatch) start(h *Host, weight int64) {
	w.set(reading{at: time.Since(h.Born), weight: weight})
}

// pause marks the endpoint as waiting if t has not begun at once. It returns how long the endpoint has run.
func (w *stopwatch) pause(h *Host, t *mailbox.Turn) (ran time.Duration) {
	since := t.WaitingSince()
	if since.IsZero() {
		return 0
	}
	before, now := w.get(), since.Sub(h.Born)
	w.set(reading{at: now, weight: before.weight, isWaiting: true})
	return max(0, now-before.at)
}

// resume follows pause when the turn begins.
func (w *stopwatch) resume(h *Host, ran time.Duration) {
	if w.packed.Load()&waitingBit == 0 {
		return
	}
	r := reading{weight: w.get().weight}
	if r.weight > 0 {
		r.at = time.Since(h.Born) - ran
	}
	w.set(r)
}

// stop returns the time of an endpoint that has ended. One that has never begun has none.
func (w *stopwatch) stop(h *Host) work.Counts {
	r := w.get()
	if r.weight == 0 || r.isWaiting {
		return work.Counts{}
	}
	took := max(0, time.Since(h.Born)-r.at) * time.Duration(r.weight)
	return work.Counts{Timed: r.weight, TookUS: (took + time.Microsecond/2).Microseconds()}
}
