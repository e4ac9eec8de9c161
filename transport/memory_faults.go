package transport

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"
)

// A Fault says what happens to messages from one bus of a [Memory] to another. The zero Fault does
// nothing. A probability of 0 or less means never, one of 1 or more means always.
type Fault struct {
	// Drop is the probability that a message is lost. The sender is not told.
	Drop float64
	// Duplicate is the probability that a message arrives twice.
	Duplicate float64
	// Reorder is the probability that up to three later messages overtake a message. It waits for
	// them for 50 milliseconds at most.
	Reorder float64
	// Delay is how long each message takes.
	Delay time.Duration
	// Jitter is the most that is added to Delay, evenly distributed. Messages that are not
	// reordered still arrive in order.
	Jitter time.Duration
}

// FaultStats counts what the faults of a [Memory] have done.
type FaultStats struct {
	Dropped    uint64 // by Fault.Drop
	Duplicated uint64
	Reordered  uint64 // messages held back, even if no other overtook them
	Delayed    uint64
	Lost       uint64 // sent into a cut, or in flight when a cut began or the receiver left
}

// faultCounts holds the counters behind FaultStats.
type faultCounts struct{ dropped, duplicated, reordered, delayed, lost atomic.Uint64 }

// A direction identifies the path from one bus to another.
type direction struct{ from, to *MemoryBus }

// faults is the state of all faults. It is guarded by the Memory's mu, which publishers hold for
// reading.
type faults struct {
	seed     uint64
	attached uint64                    // how many buses were ever attached
	buses    []*MemoryBus              // the buses that are attached now
	all      Fault                     // set by SetFaults; applied to buses that are attached later
	paths    map[direction]*memoryPath // the directions that have or had a fault
	faulty   int                       // how many paths have one now; while 0, messages bypass paths
	counts   faultCounts
}

// Seed makes the decisions of all faults follow from seed. The default is 0. It must be called
// before the first fault is set.
//
// A decision depends on three things only: the seed, the order in which the two buses were
// attached, and how many messages the sender has sent to the receiver under a fault before. It does
// not depend on the content of messages. So if a program's goroutines race, a second run with the
// same seed may still lose different messages.
func (m *Memory) Seed(seed uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.faults.seed = seed
}

// SetFault applies f to messages from one bus to another from now on. Messages already on their way arrive at
// once. The zero Fault ends it. Once one of the buses is closed, SetFault does nothing.
//
// Notices that a subject has no subscriber come from the broker and are not affected. If a message is
// dropped, its sender gets no such notice either. Messages on their way are bounded as those of a
// subscription are: beyond that they are dropped, and Dropped of the receiver counts them.
func (m *Memory) SetFault(from, to *MemoryBus, f Fault) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.setFault(from, to, f)
}

// setFault applies f to messages from one bus to another from now on. m.mu must be held.
func (m *Memory) setFault(from, to *MemoryBus, f Fault) {
	m.changePath(from, to, f != Fault{}, func(p *memoryPath) { p.set(f) })
}

// SetFaults calls SetFault for every pair of different buses, in both directions. It applies to
// buses that are attached later, too.
func (m *Memory) SetFaults(f Fault) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.faults.all = f
	for _, from := range m.faults.buses {
		for _, to := range m.faults.buses {
			if from != to {
				m.setFault(from, to, f)
			}
		}
	}
}

// Cut loses all messages from one bus to another until Heal, including those already on their way. The sender
// is not told, and gets no notice of a missing subscriber. The other direction is not affected.
func (m *Memory) Cut(from, to *MemoryBus) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.changePath(from, to, true, func(p *memoryPath) { p.setCut(true) })
}

// Heal undoes Cut and leaves other faults in place.
func (m *Memory) Heal(from, to *MemoryBus) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.changePath(from, to, false, func(p *memoryPath) { p.setCut(false) })
}

// FaultStats returns what the faults have done.
func (m *Memory) FaultStats() FaultStats {
	c := &m.faults.counts
	return FaultStats{
		Dropped: c.dropped.Load(), Duplicated: c.duplicated.Load(), Reordered: c.reordered.Load(),
		Delayed: c.delayed.Load(), Lost: c.lost.Load(),
	}
}

// changePath applies change to the path between two buses, and updates the count of faulty paths. It does
// nothing if either bus is closed. It creates a missing path only if addsFault is set. m.mu must be held.
func (m *Memory) changePath(from, to *MemoryBus, addsFault bool, change func(*memoryPath)) {
	if from.isClosed() || to.isClosed() {
		return
	}
	if !addsFault && m.faults.paths[direction{from, to}] == nil {
		return
	}
	p := m.path(from, to)
	m.faults.faulty -= p.faulty()
	change(p)
	m.faults.faulty += p.faulty()
}

// path returns the path from one bus to another, and creates it if necessary. m.mu must be held.
func (m *Memory) path(from, to *MemoryBus) *memoryPath {
	key := direction{from, to}
	p := m.faults.paths[key]
	if p == nil {
		// Each direction has its own random numbers, so traffic on one path does not change the decisions of another.
		source := rand.NewPCG(m.faults.seed, from.number<<32|to.number)
		p = &memoryPath{to: to, counts: &m.faults.counts, random: rand.New(source)}
		if m.faults.paths == nil {
			m.faults.paths = make(map[direction]*memoryPath)
		}
		m.faults.paths[key] = p
	}
	return p
}

// addBus applies the current faults to b, a new bus. m.mu is held.
func (m *Memory) addBus(b *MemoryBus) {
	m.faults.attached++
	b.number = m.faults.attached
	for _, other := range m.faults.buses {
		m.setFault(b, other, m.faults.all)
		m.setFault(other, b, m.faults.all)
	}
	m.faults.buses = append(m.faults.buses, b)
}

// dropBus removes b, which is closed. Messages that it has sent still arrive. m.mu is held.
func (m *Memory) dropBus(b *MemoryBus) {
	m.faults.buses = slices.DeleteFunc(m.faults.buses, func(other *MemoryBus) bool { return other == b })
	maps.DeleteFunc(m.faults.paths, func(d direction, p *memoryPath) bool {
		if d.to == b {
			p.dropAll()
		}
		gone := d.to == b || d.from == b && p.isIdle() // A path from b stays while it has messages to deliver.
		if gone {
			m.faults.faulty -= p.faulty()
		}
		return gone
	})
}

// A stall blocks the readers of a bus until over is closed.
type stall struct{ over chan struct{} }

// Stall holds back messages for the handlers and requests of this bus until Release, as if its
// process were frozen. A handler that is running is not interrupted. Messages that arrive wait
// within the usual bounds. A second call does nothing.
func (b *MemoryBus) Stall() { b.stalled.CompareAndSwap(nil, &stall{make(chan struct{})}) }

// Release undoes Stall.
func (b *MemoryBus) Release() {
	if s := b.stalled.Swap(nil); s != nil {
		close(s.over)
	}
}

// waitUnstalled waits while the bus is stalled. It returns false if the bus or stop is closed first. stop may be nil.
// It loops because the bus may be stalled again right after a Release.
func (b *MemoryBus) waitUnstalled(stop <-chan struct{}) bool {
	for s := b.stalled.Load(); s != nil; s = b.stalled.Load() {
		select {
		case <-s.over:
		case <-b.closing:
			return false
		case <-stop:
			return false
		}
	}
	return true
}

// Kill detaches the bus as if its process had been killed: it sends nothing more, and others are told that
// its subjects have no subscriber. It does not wait for handlers, so a handler may call it. Close, called
// later, waits for them.
func (b *MemoryBus) Kill() { b.detach() }

// Disconnect cuts the bus's connection until Reconnect. Meanwhile nothing arrives, messages on their way to
// it are lost, and Publish, Request, Flush and Err return [ErrDisconnected]. To others it looks as if the bus
// had no subscriptions. Its subscriptions and pending requests stay. To simulate a broker that is gone,
// disconnect all buses.
func (b *MemoryBus) Disconnect() {
	b.memory.mu.Lock()
	defer b.memory.mu.Unlock()
	b.isDown = true
	for d, p := range b.memory.faults.paths {
		if d.to == b {
			p.dropAll()
		}
	}
}

// Reconnect undoes Disconnect.
func (b *MemoryBus) Reconnect() {
	b.memory.mu.Lock()
	wasDown := b.isDown
	b.isDown = false
	b.memory.mu.Unlock()
	if wasDown { // The lock is released first, because the callbacks may use the bus.
		b.restore.Call()
	}
}

// OnRestore calls f whenever the connection is back after a loss, until stop is called. f must not
// block.
func (b *MemoryBus) OnRestore(f func()) (stop func()) {
	return b.restore.Add(f)
}
