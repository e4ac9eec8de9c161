package transport

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A world simulates two tables and the network between them. Its time passes in steps of a millisecond.
type world struct {
	t        *testing.T
	random   *rand.Rand
	now      time.Time
	ends     [2]*worldEnd
	inFlight []inFlightMsg

	drop, duplicate, refuse float64
	delay                   int // the longest random delay in milliseconds, which reorders messages
	rate                    int // bytes per millisecond in each direction; 0 means no limit
	latency                 int // a fixed delay in milliseconds, in addition to the random one
	isCut                   bool
}

type inFlightMsg struct {
	to    *worldEnd
	class Class
	data  []byte
	at    time.Time
}

// A worldEnd is a node. It sends counters, and checks those that it receives.
type worldEnd struct {
	*table
	peer     *worldEnd
	sent     [2]uint64
	received [2]uint64
	mayJump  [2]bool   // a loss was reported, so the next counter may skip some
	busyTill time.Time // when the last message will have left, if the rate is limited
	reported int       // losses that the peer has reported
	gaveUp   int       // how often this end has given up on the peer
}

func newWorld(t *testing.T, seed uint64, grace time.Duration) *world {
	w := &world{t: t, random: rand.New(rand.NewPCG(seed, 1)), now: time.Unix(1e9, 0)}
	for i := range w.ends {
		w.ends[i] = &worldEnd{table: newTable("r", identity.UUID{byte(i + 1)}, grace)}
	}
	w.ends[0].peer, w.ends[1].peer = w.ends[1], w.ends[0]
	return w
}

// link returns the entry for the other end in the table of e.
func (e *worldEnd) link(w *world) *peer {
	return e.peerForSend(func() time.Time { return w.now }, e.peer.self)
}

// padding is the body of all frames. The table copies it.
var padding [2 * batchSize]byte

func (w *world) trySend(e *worldEnd, class Class, size int) {
	l := &e.link(w).lanes[class]
	if l.isFull(size) {
		return
	}
	e.sent[class]++
	e.put(l, binary.BigEndian.AppendUint64(nil, e.sent[class]), padding[:size], batchSize)
}

// step does what the ports would do within a millisecond.
func (w *world) step() {
	w.now = w.now.Add(time.Millisecond)
	for _, e := range w.ends {
		e.tick(w.now)
		e.gaveUp += len(e.losses)
		e.losses = nil
		for msg, ok := e.take(w.now); ok; msg, ok = e.take(w.now) {
			var err error
			if w.random.Float64() < w.refuse {
				err = ErrDisconnected
			} else {
				w.publish(e, msg)
			}
			e.published(w.now, msg, err)
		}
	}
	inFlight := w.inFlight
	w.inFlight = inFlight[:0]
	for _, m := range inFlight {
		if m.at.After(w.now) {
			w.inFlight = append(w.inFlight, m)
		} else {
			w.arrive(m.to, m.class, m.data)
		}
	}
}

func (w *world) publish(e *worldEnd, msg outMsg) {
	class := Control
	if msg.lane != nil {
		class = msg.lane.class
	}
	copies := 1
	if w.random.Float64() < w.duplicate {
		copies = 2
	}
	for range copies {
		if w.isCut || w.random.Float64() < w.drop {
			continue
		}
		at := w.now.Add(time.Duration(w.random.IntN(w.delay+1)) * time.Millisecond)
		if w.rate > 0 {
			if e.busyTill.Before(w.now) {
				e.busyTill = w.now
			}
			e.busyTill = e.busyTill.Add(time.Duration(len(msg.data)) * time.Millisecond / time.Duration(w.rate))
			at = e.busyTill
		}
		at = at.Add(time.Duration(w.latency) * time.Millisecond)
		w.inFlight = append(w.inFlight, inFlightMsg{e.peer, class, bytes.Clone(msg.data), at})
	}
}

func (w *world) arrive(e *worldEnd, class Class, data []byte) {
	h, frames, err := parseBatch(data)
	if err != nil {
		w.t.Fatal(err)
	}
	p := e.peerForReceive(w.now, h.sender)
	v, lost := e.receive(w.now, p, class, &h, len(data))
	if lost {
		e.reported++
		e.mayJump = [2]bool{true, true}
	}
	if h.number == 0 || v != batchAccepted {
		frames = nil
	}
	for _, frame := range framesOf(frames) {
		n, want := binary.BigEndian.Uint64(frame), e.received[class]+1
		if n < want || n > want && !e.mayJump[class] {
			w.t.Fatalf("class %d: frame %d, want %d", class, n, want)
		}
		e.received[class], e.mayJump[class] = n, false
	}
	if h.number > 0 && p.in.isUrgent() {
		e.queueAck(p)
	}
}

// run offers frames in both directions for the given number of steps.
func (w *world) run(steps int) {
	for range steps {
		for _, e := range w.ends {
			for class := range Class(2) {
				if w.random.IntN(4) == 0 {
					for range w.random.IntN(20) {
						w.trySend(e, class, w.random.IntN(3000))
					}
				}
			}
		}
		w.step()
	}
}

// heal makes the link perfect and waits until all has arrived, or fails.
func (w *world) heal() {
	w.drop = 0
	w.duplicate = 0
	w.refuse = 0
	w.delay = 0
	w.isCut = false
	for range 60_000 {
		w.step()
		if w.isQuiet() {
			return
		}
	}
	w.t.Fatalf("not quiet after a minute:\n%s", w)
}

func (w *world) isQuiet() bool {
	return len(w.inFlight) == 0 && !slices.ContainsFunc(w.ends[:], func(e *worldEnd) bool {
		return e.unsent > 0 || !e.link(w).isIdle() || !e.wakeAt.IsZero()
	})
}

func (w *world) String() (s string) {
	for _, e := range w.ends {
		s += fmt.Sprintf("sent %v, received %v, waiting %d, kept %d, %+v\n", e.sent, e.received, e.waiting, e.unacked, e.stats)
	}
	return s
}

// check fails unless everything has arrived and nothing is left over.
func (w *world) check() {
	w.t.Helper()
	for _, e := range w.ends {
		if e.received != e.peer.sent || e.reported+e.gaveUp != 0 {
			w.t.Errorf("received %v of %v; %d losses reported, %d given up", e.received, e.peer.sent, e.reported, e.gaveUp)
		}
	}
	w.checkTables()
}

func (w *world) checkTables() {
	w.t.Helper()
	for _, e := range w.ends {
		if e.waiting != 0 || e.unacked != 0 || e.unsent != 0 || len(e.timers) != 0 || len(e.spare) > spareBatches {
			w.t.Errorf("%d bytes waiting, %d kept, %d unsent, %d active, %d spare", e.waiting, e.unacked, e.unsent, len(e.timers), len(e.spare))
		}
		for class := range e.link(w).lanes {
			if l := &e.link(w).lanes[class]; l.size != 0 || l.cost != 0 {
				w.t.Errorf("lane %d: %d bytes waiting, %d kept", class, l.size, l.cost)
			}
		}
	}
}

// lose has e send n batches of which the bus drops the first.
func (w *world) lose(e *worldEnd, n int) {
	w.isCut = true
	for range n {
		w.trySend(e, Data, batchSize)
		w.step()
		w.isCut = false
	}
}

// wantArrived fails unless all that e has sent arrives within the given number of steps.
func (w *world) wantArrived(e *worldEnd, steps int) {
	w.t.Helper()
	for range steps {
		w.step()
	}
	if e.peer.received != e.sent {
		w.t.Errorf("received %v of %v after %d ms", e.peer.received, e.sent, steps)
	}
}

// cutFor drops all messages for the given number of steps.
func (w *world) cutFor(steps int) {
	w.isCut = true
	for range steps {
		w.step()
	}
	w.isCut = false
}

// slow is bustest.Slow for the tests inside this package, which cannot import bustest.
func slow(t *testing.T, reason string) {
	t.Helper()
	if testing.Short() {
		t.Skip("slow: " + reason)
	}
	t.Parallel()
}
