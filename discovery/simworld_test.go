package discovery

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// The simulator runs cores and nodes in virtual time. Their bus and gossip lose, repeat, delay and reorder
// messages. The same seed gives the same simulation, bit for bit.

// The size and timing of a simulation.
const (
	simRegistrars = 3
	simNodes      = 5
	simBeat       = time.Second
	simChaos      = 30 * time.Second // faults occur during this time
	simCalm       = 25 * time.Second // the time that replicas then have to converge
	simPushPull   = 5 * time.Second
	simAsync      = 200 * time.Millisecond // a message that takes longer is a fault
)

// A simWorld is one simulation.
type simWorld struct {
	seed  uint64
	rng   *rand.Rand
	now   time.Duration
	queue simQueue
	next  uint64 // orders events with the same time

	registrars [simRegistrars]*simRegistrar
	nodes      [simNodes]*simNode // the live instance of each node, or nil
	instances  map[identity.UUID]*simNode
	subjects   subjects
	roll       string // the subject of roll calls
	ids        uint64

	beat, end    time.Duration
	longestCycle time.Duration // the longest time between two turns of a registrar so far; 0 without pacing

	bus, ring  simNet
	oracleRate float64 // how often the brokers' report has a node that subscribes
	oracle     bool    // brokers report their subscriptions
	advisories bool
	drop       float64 // probabilities for each message, on bus and gossip
	dup, delay float64
	calm       bool
	trouble    [simRegistrars][simNodes]time.Duration // until when each registrar could not hear each node
	failure    string
	trace      uint64 // hash of all outputs
	steps      int
	verbose    func(format string, args ...any)
}

// A simNet says which processes reach each other. Groups are partitions, cuts are one-way.
type simNet struct {
	group [simRegistrars + simNodes]int
	cut   [simRegistrars + simNodes][simRegistrars + simNodes]bool
}

func (n *simNet) reaches(from, to int) bool { return n.group[from] == n.group[to] && !n.cut[from][to] }

// A simEvent happens at a time.
type simEvent struct {
	at  time.Duration
	seq uint64
	do  func()
}

type simQueue []simEvent

func (q simQueue) Len() int { return len(q) }
func (q simQueue) Less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].seq < q[j].seq
}
func (q simQueue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *simQueue) Push(x any)   { *q = append(*q, x.(simEvent)) }
func (q *simQueue) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}

// after schedules do for d from now.
func (w *simWorld) after(d time.Duration, do func()) {
	w.next++
	heap.Push(&w.queue, simEvent{w.now + d, w.next, do})
}

// every repeats do until it returns false.
func (w *simWorld) every(d time.Duration, do func() bool) {
	w.after(d, func() {
		if do() {
			w.every(d, do)
		}
	})
}

func (w *simWorld) uuid(class byte) identity.UUID {
	w.ids++
	id := identity.UUID{0: class, 6: 0x70, 14: byte(w.ids >> 8), 15: byte(w.ids)}
	return id
}

func (w *simWorld) upTo(d time.Duration) time.Duration {
	return time.Duration(w.rng.Int64N(int64(d) + 1))
}

func (w *simWorld) chance(p float64) bool { return p > 0 && w.rng.Float64() < p }

// fail ends the simulation: an invariant does not hold.
func (w *simWorld) fail(format string, args ...any) {
	if w.failure == "" {
		w.failure = fmt.Sprintf("at %v: ", w.now) + fmt.Sprintf(format, args...)
	}
}

func (w *simWorld) log(format string, args ...any) {
	if w.verbose != nil {
		w.verbose("%10v "+format, append([]any{w.now}, args...)...)
	}
}

// addToTrace mixes a registrar's output into the trace.
func (w *simWorld) addToTrace(slot int, o output) {
	mix := func(v uint64) { w.trace = (w.trace ^ v) * 1099511628211 }
	mix(uint64(w.now))
	mix(uint64(slot)<<16 | uint64(o.action)<<8 | uint64(len(o.messages)))
	for _, b := range []byte(o.to) {
		mix(uint64(b))
	}
	for _, b := range []byte(o.event.Type) {
		mix(uint64(b))
	}
	for _, b := range o.event.Node.UUID {
		mix(uint64(b))
	}
}

// newSim prepares a simulation.
func newSim(seed uint64) *simWorld { return newSimWith(seed, (*simWorld).planFaults) }

// newSimWith prepares a simulation with the faults that plan schedules.
func newSimWith(seed uint64, plan func(*simWorld)) *simWorld {
	w := &simWorld{seed: seed, rng: rand.New(rand.NewPCG(seed, 0)), instances: make(map[identity.UUID]*simNode)}
	var err error
	if w.subjects, err = newSubjects(""); err != nil {
		panic(err)
	}
	w.roll = w.subjects.RollCall()
	w.oracle, w.advisories = w.chance(0.5), w.chance(0.5)
	w.oracleRate = 0.9
	w.beat, w.end = simBeat, simChaos+simCalm
	if w.isPaced() {
		w.beat, w.advisories = defaultHeartbeat, true
		w.end += nodeLease // A grace period may begin a cycle later.
	}
	for i := range w.registrars {
		w.registrars[i] = &simRegistrar{w: w, slot: i}
		w.registrars[i].start()
	}
	for i := range w.nodes {
		w.startNode(i)
	}
	plan(w)
	w.every(time.Second, func() bool {
		w.markTrouble()
		for _, r := range w.registrars {
			r.check()
		}
		return true
	})
	w.pushPulls()
	w.after(simChaos, w.heal)
	return w
}

// run runs the simulation. It returns the first violation of an invariant, or "".
func (w *simWorld) run() string {
	for len(w.queue) > 0 && w.failure == "" {
		e := heap.Pop(&w.queue).(simEvent)
		if e.at > w.end {
			break
		}
		w.now = e.at
		e.do()
	}
	if w.failure == "" {
		w.now = w.end
		w.checkConvergence()
	}
	return w.failure
}

// travel carries a message over the bus or the gossip. It may be lost, repeated or delayed. late is called if it
// does not arrive in time.
func (w *simWorld) travel(usual time.Duration, late func(until time.Duration), arrive func()) {
	if w.chance(w.drop) {
		late(w.now)
		return
	}
	times := 1
	if w.chance(w.dup) {
		times = 2
	}
	for range times {
		d := usual/10 + w.upTo(usual)
		if w.chance(w.delay) {
			d += w.upTo(3 * time.Second)
		}
		if d > simAsync {
			late(w.now + d)
		}
		w.after(d, arrive)
	}
}

// recordTrouble records that registrar r and node o cannot hear each other well, until the given time.
func (w *simWorld) recordTrouble(r, o int, until time.Duration) {
	w.trouble[r][o] = max(w.trouble[r][o], until)
}

// markTrouble records trouble for all registrars and nodes that cannot hear each other now.
func (w *simWorld) markTrouble() {
	for i, r := range w.registrars {
		for j, o := range w.nodes {
			if !r.up() || r.paused || r.busDown || r.busSilent || !w.bus.reaches(i, simRegistrars+j) || !w.bus.reaches(simRegistrars+j, i) || o == nil || o.frozen {
				w.recordTrouble(i, j, w.now)
			}
		}
	}
}

// toRegistrars carries a message of a node to the registrars that subscribe to its subject.
func (w *simWorld) toRegistrars(o *simNode, subject, reply string, m *message) {
	for _, r := range w.registrars {
		if subject != o.logSubject && subject != r.inbox+o.head.Node.UUID.String() {
			continue
		}
		w.toRegistrar(o, r, subject, reply, m)
	}
}

func (w *simWorld) toRegistrar(o *simNode, r *simRegistrar, subject, reply string, m *message) {
	id := r.id
	if !w.bus.reaches(o.at(), r.slot) {
		return
	}
	w.travel(4*time.Millisecond, func(until time.Duration) { w.recordTrouble(r.slot, o.slot, until) }, func() {
		if r.up() && r.id == id && !r.busDown && !r.busSilent {
			r.step(input{message: m, subject: subject, reply: reply})
		}
	})
}

// pushPulls has two registrars exchange states, now and then.
func (w *simWorld) pushPulls() {
	w.every(simPushPull/simRegistrars, func() bool {
		a, b := w.registrars[w.rng.IntN(simRegistrars)], w.registrars[w.rng.IntN(simRegistrars)]
		if a != b && a.up() && b.up() && !a.paused && !b.paused && w.ring.reaches(a.slot, b.slot) && w.ring.reaches(b.slot, a.slot) {
			a.gossip(b, a.core.state(a.clock()))
			b.gossip(a, b.core.state(b.clock()))
		}
		return true
	})
}
