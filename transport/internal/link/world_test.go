package link

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/transport/internal/pubsub"
)

// A world is two tables and what is between them. Its time passes in steps of
// a millisecond.
type world struct {
	t      *testing.T
	random *rand.Rand
	now    time.Time
	ends   [2]*worldEnd
	air    []inFlightMsg

	drop, duplicate, refuse float64
	delay                   int // milliseconds, at most: messages overtake each other
	rate                    int // bytes that each way carries in a millisecond; 0: any number
	far                     int // milliseconds that each message takes besides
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
	mayJump  [2]bool   // since a loss was reported
	busyTill time.Time // until all that it has sent is through
	reported int       // losses of what the peer sent, as told by the peer
	gaveUp   int       // losses of what this one sent
}

func newWorld(t *testing.T, seed uint64, grace time.Duration) *world {
	w := &world{t: t, random: rand.New(rand.NewPCG(seed, 1)), now: time.Unix(1e9, 0)}
	for i := range w.ends {
		w.ends[i] = &worldEnd{table: newTable("r", identity.UUID{byte(i + 1)}, grace)}
	}
	w.ends[0].peer, w.ends[1].peer = w.ends[1], w.ends[0]
	return w
}

// link is what an end keeps of the other.
func (e *worldEnd) link(w *world) *peer {
	return e.peerForSend(func() time.Time { return w.now }, e.peer.self)
}

func (w *world) offer(e *worldEnd, class Class, size int) {
	l := &e.link(w).lanes[class]
	if l.isFull(size) {
		return
	}
	e.sent[class]++
	e.put(l, binary.BigEndian.AppendUint64(nil, e.sent[class]), make([]byte, size), batchSize)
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
				err = pubsub.ErrDisconnected
			} else {
				w.publish(e, msg)
			}
			e.published(w.now, msg, err)
		}
	}
	air := w.air
	w.air = nil
	for _, m := range air {
		if m.at.After(w.now) {
			w.air = append(w.air, m)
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
		at = at.Add(time.Duration(w.far) * time.Millisecond)
		w.air = append(w.air, inFlightMsg{e.peer, class, bytes.Clone(msg.data), at})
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

// run offers frames in both directions for so many steps.
func (w *world) run(steps int) {
	for range steps {
		for _, e := range w.ends {
			for class := range Class(2) {
				if w.random.IntN(4) == 0 {
					for range w.random.IntN(20) {
						w.offer(e, class, w.random.IntN(3000))
					}
				}
			}
		}
		w.step()
	}
}

// heal makes the link perfect and waits until all has arrived, or fails.
func (w *world) heal() {
	w.drop, w.duplicate, w.refuse, w.delay, w.isCut = 0, 0, 0, 0, false
	for range 60_000 {
		w.step()
		if w.isQuiet() {
			return
		}
	}
	w.t.Fatalf("not quiet after a minute:\n%s", w)
}

func (w *world) isQuiet() bool {
	return len(w.air) == 0 && !slices.ContainsFunc(w.ends[:], func(e *worldEnd) bool {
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
		w.offer(e, Data, batchSize)
		w.step()
		w.isCut = false
	}
}

// within fails unless all of e has arrived after so many steps.
func (w *world) within(e *worldEnd, steps int) {
	w.t.Helper()
	for range steps {
		w.step()
	}
	if e.peer.received != e.sent {
		w.t.Errorf("received %v of %v after %d ms", e.peer.received, e.sent, steps)
	}
}

// deaf has one end publish into nothing, and lets that end tick.
func (w *world) deaf(steps int) {
	w.isCut = true
	for range steps {
		w.step()
	}
	w.isCut = false
}
