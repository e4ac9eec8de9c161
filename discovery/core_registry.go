package discovery

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// Bounds of a registry. It accepts nothing beyond them.
const (
	maxRuns    = 64 << 10  // runs, the suspended ones included
	maxEntries = 256 << 10 // actors of one run
	maxAhead   = 1024      // operations of one run that wait for a gap to close
	maxObits   = 64 << 10  // in the archive; beyond that, the oldest are dropped
)

const (
	suspendFor = 5 * time.Minute  // how long the copy of an evicted run is kept, in case it returns
	obitFor    = 15 * time.Minute // how long an obit is kept: by then no registrar reports the run any more
	sweepMost  = 4096             // obits that are dropped or archived at a time
	partialFor = 5 * time.Second  // how long a snapshot waits for its next part
)

// A registry is one copy of all logs. It has no clock and does no I/O: time is an argument, and
// what others must hear is added to events, which the core takes. The order of a map influences
// nothing that leaves it. It is not safe for concurrent use.
type registry struct {
	beat    time.Duration // between two heartbeats of a run
	room    int           // bytes of actors in an answer
	runs    map[identity.UUID]*run
	list    []*run                 // the same runs, in an order that depends only on their history
	named   map[string][]*run      // by the name of their node
	obits   map[identity.UUID]obit // the valid ones: the run's incarnation is not higher
	graves  []grave                // the same obits, the oldest first, and some that are not valid any more
	archive archive                // older obits, of runs without a copy
	index   index
	buried  []*run // forgotten runs whose actors are still in the index
	events  []Event

	obitChanges                    uint64 // rises when obits changes
	mostRuns, mostNames, mostObits int    // how many there were; see shrink
}

// A run is a copy of one run's log, and what is known about the run's life.
type run struct {
	at    int           // in the list
	head  head          // the newest head that anybody reported; log may be behind
	log   replica       // the copy, up to head or less
	ahead map[uint64]op // operations after a gap; a snapshot closes it
	torn  bool          // the copy differs from the run's log at the same sequence number

	partial partial // the snapshot that is arriving
	judged
	source   string    // the registrar that last reported it
	pulled   time.Time // when a snapshot was last asked for, or a part of one came
	isBuried bool      // it was forgotten
	spread   head      // the head that was last gossiped,
	told     time.Time // and when
	unspread bool      // a newer head is gossiped at the next tick
}

// A grave says since when there is an obit.
type grave struct {
	run   identity.UUID
	inc   uint64 // of the obit; there may be a newer one
	since time.Time
}

// A partial is a snapshot of which some parts have arrived, in any order.
type partial struct {
	head    head
	parts   int          // how many there are
	ops     map[int][]op // those that have come
	entries int          // in ops
	touched time.Time    // when the last one came
}

func newRegistry(beat time.Duration) *registry {
	return &registry{
		beat:  beat,
		room:  maxAnswer,
		runs:  make(map[identity.UUID]*run),
		named: make(map[string][]*run),
		obits: make(map[identity.UUID]obit),
		index: newIndex(),
	}
}

// view is the head of the copy.
func (o *run) view() head { return o.log.mark(o.head) }

// isBehind reports whether something is missing from the copy.
func (o *run) isBehind() bool { return o.torn || o.log.seq < o.head.Seq }

// hasObit reports whether an obit covers the run.
func (r *registry) hasObit(id identity.UUID) bool {
	_, ok := r.obits[id]
	return ok
}

func (r *registry) emit(now time.Time, e Event) {
	e.Time = now
	r.events = append(r.events, e)
}

func (r *registry) emitActor(now time.Time, t EventType, s *slot, why Why) {
	id := s.id()
	r.emit(now, Event{Type: t, Node: id.Node, Actor: &id, Reason: why.Reason, Canceller: why.Canceller})
}

// maxTogether is how many actors may change at once with an event for each. Beyond it, watchers would
// be told to list again anyway, and the events would hold up the loop for a second.
const maxTogether = 4096

// emitAll reports that all actors of o changed at once.
func (r *registry) emitAll(now time.Time, t EventType, o *run, reason string) {
	if n := len(o.log.slots); n > maxTogether {
		e := Event{Type: EventReset, Node: o.head.Node, Reason: fmt.Sprintf("%s: %d actors at once", t, n)}
		if t == EventActorEvicted {
			e.evicted = uint64(n)
		}
		r.emit(now, e)
		return
	}
	for _, s := range o.sorted() {
		id := s.id()
		r.emit(now, Event{Type: t, Node: id.Node, Actor: &id, Reason: reason, whole: true})
	}
}

// merge adds u to the copy and returns the run, or nil if the run has left for good or there are
// too many. heard says that u came from the run itself, not by gossip.
func (r *registry) merge(now time.Time, u update, heard bool) *run {
	o := r.observe(now, u.Head, heard)
	switch {
	case o == nil:
	case u.Parts > 0:
		r.assemble(now, o, u)
	default:
		for _, step := range u.Ops {
			if step.Seq > o.log.seq && len(o.ahead) < maxAhead {
				if o.ahead == nil {
					o.ahead = make(map[uint64]op)
				}
				o.ahead[step.Seq] = step
			}
		}
		r.advance(now, o)
	}
	return o
}

// observe records that the run of h has come as far as h says.
func (r *registry) observe(now time.Time, h head, heard bool) *run {
	id := h.Node.UUID
	if ob, ok := r.archived(h.Node); ok {
		r.putObit(now, ob)
	}
	if ob, ok := r.obits[id]; ok && ob.isFinal() {
		return nil
	}
	o := r.runs[id]
	if o == nil {
		if len(r.runs) >= maxRuns {
			return nil
		}
		o = r.add(now, h)
	}
	if h.Epoch != o.head.Epoch {
		return nil // It is not the run that it claims to be.
	}
	o.head.Inc = max(o.head.Inc, h.Inc)
	o.head.Draining = o.head.Draining || h.Draining // Older registrars pass heads on without it.
	if ob, ok := r.obits[id]; ok && ob.Inc < o.head.Inc {
		r.liftObit(now, o, heard)
	}
	o.head.Seq = max(o.head.Seq, h.Seq)
	if h.Seq == o.log.seq && h.Hash != o.log.hash {
		o.torn = true
	}
	if heard {
		r.hear(now, o)
	}
	return o
}

func (r *registry) add(now time.Time, h head) *run {
	o := &run{at: len(r.list), head: h, log: replica{slots: make(map[identity.UUID]*slot)}, judged: judged{since: now}}
	var before *run // The run that this one replaces: of several, the one silent for the longest time.
	for _, other := range r.named[h.Node.Name] {
		if other.head.Epoch < h.Epoch {
			other.isDoubted = true // Rule 3.
			if !other.replaced && (before == nil || other.heard.Before(before.heard)) {
				before = other
			}
		}
	}
	if before != nil {
		before.replaced = true // Rule 12: one new run excuses one that fell silent.
	}
	r.runs[h.Node.UUID] = o
	r.list = append(r.list, o)
	r.named[h.Node.Name] = append(r.named[h.Node.Name], o)
	if !r.hasObit(h.Node.UUID) {
		r.emit(now, Event{Type: EventNodeUp, Node: h.Node})
	}
	return o
}

// advance applies the operations that follow without a gap.
func (r *registry) advance(now time.Time, o *run) {
	for seq := range o.ahead {
		if seq <= o.log.seq {
			delete(o.ahead, seq)
		}
	}
	for len(o.ahead) > 0 {
		step, ok := o.ahead[o.log.seq+1]
		if !ok {
			break
		}
		delete(o.ahead, step.Seq)
		o.log.seq = step.Seq
		if step.Gone != nil {
			r.drop(now, o, step.Actor, *step.Gone)
		} else {
			r.put(now, o, step)
		}
	}
	o.head.Seq = max(o.head.Seq, o.log.seq)
}

// assemble collects the parts of a snapshot. When they are complete it replaces the copy, unless
// the copy is newer. Missing parts are pulled again.
func (r *registry) assemble(now time.Time, o *run, u update) {
	p := &o.partial
	if now.Sub(p.touched) > partialFor {
		*p = partial{}
	}
	if u.Head.Seq < max(o.log.seq, p.head.Seq) {
		return
	}
	if u.Head != p.head || u.Parts != p.parts {
		*p = partial{head: u.Head, parts: u.Parts, ops: make(map[int][]op)}
	}
	p.touched, o.pulled = now, now
	if _, known := p.ops[u.Part]; known || p.entries+len(u.Ops) > maxEntries {
		return
	}
	p.ops[u.Part] = u.Ops
	p.entries += len(u.Ops)
	if len(p.ops) < p.parts {
		return
	}
	steps := make([]op, 0, p.entries)
	for part := range p.parts {
		steps = append(steps, p.ops[part]...)
	}
	*p = partial{}
	r.replace(now, o, u.Head, steps)
	r.advance(now, o)
}

// replace makes the copy equal to a snapshot.
func (r *registry) replace(now time.Time, o *run, h head, steps []op) {
	stays := make(map[identity.UUID]bool, len(steps))
	for _, step := range steps {
		stays[step.Actor] = true
	}
	var gone []*slot
	for id, s := range o.log.slots {
		if !stays[id] {
			gone = append(gone, s)
		}
	}
	slices.SortFunc(gone, func(a, b *slot) int { return cmp.Compare(a.seq, b.seq) })
	for _, s := range gone {
		r.drop(now, o, s.actor, Why{Reason: "not in its node's log any more"})
	}
	for _, step := range steps {
		if s := o.log.slots[step.Actor]; s == nil || s.seq != step.Seq {
			r.put(now, o, step)
		}
	}
	o.log.seq = h.Seq
	o.torn = o.log.hash != h.Hash
}

func (r *registry) put(now time.Time, o *run, step op) {
	if old := o.log.slots[step.Actor]; old != nil {
		r.remove(o, old)
	}
	if len(o.log.slots) >= maxEntries {
		return
	}
	s := &slot{run: o, actor: step.Actor, name: step.Name, seq: step.Seq, registered: step.Registered}
	r.index.add(s, step.Endpoints)
	o.log.slots[step.Actor] = s
	o.log.hash ^= mix(s.actor, s.seq)
	if !r.hasObit(o.head.Node.UUID) {
		r.emitActor(now, EventActorRegistered, s, Why{})
	}
}

func (r *registry) remove(o *run, s *slot) {
	delete(o.log.slots, s.actor)
	o.log.hash ^= mix(s.actor, s.seq)
	r.index.remove(s)
}

func (r *registry) drop(now time.Time, o *run, actor identity.UUID, why Why) {
	s := o.log.slots[actor]
	if s == nil {
		return
	}
	r.remove(o, s)
	if r.hasObit(o.head.Node.UUID) {
		return
	}
	t := EventActorDeregistered
	if why.Canceller != "" {
		t = EventActorCanceled
	}
	r.emitActor(now, t, s, why)
}

// addObit makes ob valid, unless the run has refuted it or there is a stronger one.
func (r *registry) addObit(now time.Time, ob obit) bool {
	id := ob.Node.UUID
	o, old := r.runs[id], r.obits[id]
	if r.hasObit(id) && old.Inc >= ob.Inc || o != nil && o.head.Inc > ob.Inc {
		return false
	}
	if old, ok := r.archived(ob.Node); ok && old.Inc >= ob.Inc {
		return false
	}
	news := o != nil && !r.hasObit(id)
	r.putObit(now, ob)
	if news {
		gone, left := EventActorEvicted, EventNodeEvicted
		if ob.isFinal() {
			gone, left = EventActorDeregistered, EventNodeLeft
		}
		r.emitAll(now, gone, o, ob.Reason)
		r.emit(now, Event{Type: left, Node: ob.Node, Reason: ob.Reason})
		o.since = now
	}
	if ob.isFinal() && o != nil {
		r.forget(o)
	}
	return true
}

// liftObit brings back a run that has refuted its obit.
func (r *registry) liftObit(now time.Time, o *run, heard bool) {
	r.deleteObit(o.head.Node.UUID)
	o.vouched = now
	t, reason := EventNodeRestored, "it refuted its eviction"
	if heard || o.heard.IsZero() {
		o.clearDoubts()
	} else if o.isSuspect() {
		o.refuted = true
		t, reason = EventNodeSuspect, "it refuted its eviction, but does not answer here"
	}
	r.emit(now, Event{Type: t, Node: o.head.Node, Reason: reason})
	r.emitAll(now, EventActorRegistered, o, "")
}

// forget drops the copy of a run. If there is an obit, it stays. The actors are not up any more, but
// it is left to clear to take them out of the index.
func (r *registry) forget(o *run) {
	o.isBuried = true
	o.clearDoubts()
	r.buried = append(r.buried, o)
	last := r.list[len(r.list)-1]
	r.list[o.at], last.at = last, o.at
	r.list[len(r.list)-1] = nil
	r.list = r.list[:len(r.list)-1]
	name := o.head.Node.Name
	if r.named[name] = slices.DeleteFunc(r.named[name], func(other *run) bool { return other == o }); len(r.named[name]) == 0 {
		delete(r.named, name)
	}
	delete(r.runs, o.head.Node.UUID)
}

// clearMost is how many actors are taken out of the index at a time: a run may have had very many, and
// others wait.
const clearMost = 1024

// clear takes actors of forgotten runs out of the index.
func (r *registry) clear() {
	for room := clearMost; len(r.buried) > 0; {
		o := r.buried[0]
		for id, s := range o.log.slots {
			if room == 0 {
				return
			}
			room--
			r.index.remove(s)
			delete(o.log.slots, id)
		}
		r.buried[0] = nil
		r.buried = r.buried[1:]
	}
	r.buried = nil
}

// sweep drops the copies of evicted runs that did not return, and old obits.
func (r *registry) sweep(now time.Time) {
	for _, o := range slices.Clone(r.list) {
		if r.hasObit(o.head.Node.UUID) && now.Sub(o.since) > suspendFor {
			r.forget(o)
		}
		o.log.slots = shrink(o.log.slots, &o.log.most)
	}
	r.index.names = shrink(r.index.names, &r.index.most)
	if cap(r.list) > maxSpare && len(r.list) < cap(r.list)/8 {
		r.list = slices.Clone(r.list)
	}
	r.runs, r.named = shrink(r.runs, &r.mostRuns), shrink(r.named, &r.mostNames)
	r.sweepObits(now)
}
