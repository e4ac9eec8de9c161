package discovery

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// Size limits of a registry.
const (
	// Limit (cluster): Nodes: {}. Further ones are not registered.
	maxInstances  = 64 << 10  // instances, including evicted ones whose replica is still kept
	maxAhead      = 128 << 10 // operations of one instance that wait for a gap to close, which takes seconds in a large log
	maxTombstones = 64 << 10  // tombstones in the archive; beyond that, the oldest are dropped
)

const (
	// replicaTTL is how long the replica of an evicted instance is kept, in case the instance returns.
	replicaTTL = 5 * time.Minute
	// tombstoneTTL is how long a tombstone is kept. By then, no registrar gossips the instance any more.
	tombstoneTTL = 15 * time.Minute
	// sweepBatch is the most tombstones that one sweep drops or archives.
	sweepBatch = 4096
	// partialTimeout is how long an incomplete snapshot waits for its next part.
	partialTimeout = 5 * time.Second
)

// A registry holds one registrar's replicas of the logs of all instances. It has no clock and does no I/O: time
// is an argument, and changes are appended to events, which the core drains. Map order never affects its results.
// It is not safe for concurrent use.
type registry struct {
	beat          time.Duration // heartbeat interval
	maxActors     int           // of one instance
	answerLimit   int           // bytes of actors that fit into an answer
	instances     map[identity.UUID]*instance
	list          []*instance                 // the same instances, in a deterministic order
	byName        map[string][]*instance      // the same instances, by node name
	tombstones    map[identity.UUID]tombstone // those that their instance has not refuted
	tombstoneAges []tombstoneAge              // one per tombstone, oldest first; may have obsolete entries
	archive       archive                     // older tombstones, of instances without a replica
	index         index
	dropped       []*instance // forgotten instances whose actors are still in the index
	events        []Event
	absent        map[string]time.Time // until when names are expected back (rule 20)
	restoredAt    time.Time            // when a suspect instance last answered again

	// tombstoneVersion increases whenever tombstones changes, which shows that the state must be saved.
	tombstoneVersion uint64
	// These are the largest sizes that the maps have had; see shrink.
	peakInstances, peakNames, peakTombstones int
}

// An instance is a registrar's record of one start of a node: a replica of its log, and its liveness.
type instance struct {
	listIndex int           // position in registry.list
	head      head          // newest Inc and Seq from any source; its Hash is not kept current
	heardSeq  uint64        // newest Seq from the instance itself
	log       replica       // the part of the log that has arrived
	ahead     map[uint64]op // operations that arrived after a gap, by sequence number
	diverged  bool          // the replica's hash differs from the node's at the same sequence number

	partial partial // the snapshot that is arriving
	liveness
	guestAddr     string    // where the instance answers pings, if it is a guest of the ring (rule 18)
	source        string    // registrar to pull from if the instance is not heard here
	pulledAt      time.Time // when a snapshot was last requested, or something arrived that postpones the next
	servedAt      time.Time // when a snapshot was last sent to another registrar
	isDropped     bool      // forget has removed the instance
	gossiped      head      // the head that was last gossiped
	gossipedAt    time.Time
	gossipPending bool // the instance is in core.pendingHeads
}

// A tombstoneAge records when a tombstone was stored, so that tombstones can expire in order.
type tombstoneAge struct {
	instance identity.UUID
	inc      uint64 // incarnation of the tombstone; the entry is obsolete if that has changed
	since    time.Time
}

// A partial is a snapshot of which some parts have arrived, in any order.
type partial struct {
	head    head         // the head that all its parts carry
	parts   int          // total number of parts
	ops     map[int][]op // the parts that have arrived, by index
	entries int          // number of operations in ops
	touched time.Time    // when the last part arrived
}

// newRegistry returns an empty registry for nodes that send a heartbeat every beat.
func newRegistry(beat time.Duration) *registry {
	return &registry{
		beat:        beat,
		maxActors:   maxEntries,
		answerLimit: maxAnswer,
		instances:   make(map[identity.UUID]*instance),
		byName:      make(map[string][]*instance),
		tombstones:  make(map[identity.UUID]tombstone),
		index:       newIndex(),
		absent:      make(map[string]time.Time),
	}
}

// hasTombstone reports whether the instance has left or is evicted. It does not search the archive.
func (r *registry) hasTombstone(id identity.UUID) bool {
	_, ok := r.tombstones[id]
	return ok
}

// emit queues an event that happened at now. The core passes it on at the end of the step.
func (r *registry) emit(now time.Time, e Event) {
	e.Time = now
	r.events = append(r.events, e)
}

// emitActor emits an event about one actor. why is zero for a registration.
func (r *registry) emitActor(now time.Time, t EventType, s *slot, why Why) {
	id := s.id()
	r.emit(now, Event{Type: t, Node: id.Node, Actor: &id, Reason: why.Reason, Canceller: why.Canceller, registered: s.registered})
}

// maxBulkEvents is the most actors that get an event each when they change at once. With more, watchers would
// overflow and have to list again anyway, and the events would block the loop for a second.
const maxBulkEvents = 4096

// emitAll emits an event of type t for each actor of inst, or one EventReset if there are too many.
func (r *registry) emitAll(now time.Time, t EventType, inst *instance, reason string) {
	if n := len(inst.log.slots); n > maxBulkEvents {
		e := Event{Type: EventReset, Node: inst.head.Node, Reason: fmt.Sprintf("%s: %d actors at once", t, n)}
		if t == EventActorEvicted {
			e.evicted = uint64(n) // Status.Evictions must count these actors too.
		}
		r.emit(now, e)
		return
	}
	for _, s := range inst.sorted() {
		id := s.id()
		r.emit(now, Event{Type: t, Node: id.Node, Actor: &id, Reason: reason, bulk: true})
	}
}

// merge applies u to the replica of its instance, and returns the instance. It returns nil if observe rejects the
// head. heard is true if u came from the instance itself and not by gossip.
func (r *registry) merge(now time.Time, u update, heard bool) *instance {
	inst := r.observe(now, u.Head, heard)
	if inst == nil {
		return nil
	}
	if u.Parts > 0 {
		r.assemble(now, inst, u)
		return inst
	}
	// All new operations pass through ahead, from which advance applies them in order. If it is full, the
	// earlier ones are dropped, because the next snapshot covers those.
	for _, step := range u.Ops {
		if step.Seq > inst.log.Seq {
			if inst.ahead == nil || len(inst.ahead) >= maxAhead {
				inst.ahead = make(map[uint64]op)
			}
			inst.ahead[step.Seq] = step
		}
	}
	r.advance(now, inst)
	return inst
}

// observe records a head, and returns its instance, which it creates if necessary. A higher incarnation removes
// the instance's tombstone. observe returns nil if the instance has left for good, if the registry is full, or if
// the epoch does not match. heard is true if h came from the instance itself.
func (r *registry) observe(now time.Time, h head, heard bool) *instance {
	id := h.Node.UUID
	// Bring an archived tombstone back, so that an old head cannot revive the instance (rule 5).
	if ts, ok := r.archived(h.Node); ok {
		r.putTombstone(now, ts)
	}
	if ts, ok := r.tombstones[id]; ok && ts.IsFinal() {
		return nil
	}
	inst := r.instances[id]
	if inst == nil {
		if len(r.instances) >= maxInstances {
			return nil
		}
		inst = r.add(now, h)
	}
	if h.Epoch != inst.head.Epoch {
		return nil // An instance never changes its epoch, so the head is not genuine.
	}
	inst.head.Inc = max(inst.head.Inc, h.Inc)
	// Draining never resets, because a head from before the drain may arrive late.
	if h.Draining && !inst.head.Draining {
		inst.head.Draining = true
		r.emit(now, Event{Type: eventNodeDraining, Node: inst.head.Node})
	}
	if ts, ok := r.tombstones[id]; ok && ts.Inc < inst.head.Inc {
		r.liftTombstone(now, inst, heard)
	}
	inst.head.Seq = max(inst.head.Seq, h.Seq)
	// Hashes can be compared only at the same sequence number.
	if h.Seq == inst.log.Seq && h.Hash != inst.log.Hash {
		inst.diverged = true
	}
	if heard {
		inst.heardSeq = max(inst.heardSeq, h.Seq)
		r.recordAlive(now, inst)
	}
	return inst
}

// add creates the instance of h. Older instances with the same name become due for a probe, because the node has
// probably restarted.
func (r *registry) add(now time.Time, h head) *instance {
	inst := &instance{listIndex: len(r.list), head: h, log: replica{slots: make(map[identity.UUID]*slot)}, liveness: liveness{since: now}}
	// before is the instance that inst replaces. Of several, it is the one that has been silent the longest.
	var before *instance
	for _, other := range r.byName[h.Node.Name] {
		if other.head.Epoch < h.Epoch {
			other.needsProbe = true // Probe older instances at once (rule 3).
			if !other.replaced && (before == nil || other.lastHeard.Before(before.lastHeard)) {
				before = other
			}
		}
	}
	if before != nil {
		before.replaced = true // A restart does not count toward a mass failure (rule 12).
	}
	r.instances[h.Node.UUID] = inst
	r.list = append(r.list, inst)
	r.byName[h.Node.Name] = append(r.byName[h.Node.Name], inst)
	// The tombstone may have arrived before the first head. The instance then starts out as evicted.
	if !r.hasTombstone(h.Node.UUID) {
		r.emit(now, Event{Type: EventNodeUp, Node: h.Node})
	}
	return inst
}

// advance applies the buffered operations that continue the replica without a gap.
func (r *registry) advance(now time.Time, inst *instance) {
	for len(inst.ahead) > 0 {
		step, ok := inst.ahead[inst.log.Seq+1]
		if !ok {
			break
		}
		delete(inst.ahead, step.Seq)
		inst.log.Seq = step.Seq
		if step.Gone != nil {
			r.drop(now, inst, step.Actor, *step.Gone)
		} else {
			r.put(now, inst, step)
		}
	}
	inst.head.Seq = max(inst.head.Seq, inst.log.Seq)
}

// assemble stores one part of a snapshot. A complete snapshot replaces the replica. Parts that are older than the
// replica, or than the snapshot in progress, are ignored. If a part is lost, the snapshot is pulled again.
func (r *registry) assemble(now time.Time, inst *instance, u update) {
	p := &inst.partial
	if now.Sub(p.touched) > partialTimeout {
		*p = partial{}
	}
	if u.Head.Seq < max(inst.log.Seq, p.head.Seq) {
		return
	}
	// The part belongs to another snapshot. Parts of different snapshots must not be mixed, so start over.
	if u.Head != p.head || u.Parts != p.parts {
		*p = partial{head: u.Head, parts: u.Parts, ops: make(map[int][]op)}
	}
	p.touched, inst.pulledAt = now, now // While parts arrive, pull requests no further snapshot.
	// Ignore a duplicate, and a part that would make the snapshot larger than any log can be.
	if _, known := p.ops[u.Part]; known || p.entries+len(u.Ops) > r.maxActors {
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
	r.replace(now, inst, u.Head, steps)
	maps.DeleteFunc(inst.ahead, func(seq uint64, _ op) bool { return seq <= inst.log.Seq })
	r.advance(now, inst)
	if len(inst.ahead) == 0 {
		inst.ahead = nil // A map keeps its memory.
	}
}

// replace makes the replica equal to a snapshot, and emits events for the differences. h is the snapshot's head, and
// steps are its registrations. An actor whose sequence number is unchanged causes no event. If very many actors change, as
// after a restart, one EventReset stands for all of them.
func (r *registry) replace(now time.Time, inst *instance, h head, steps []op) {
	stays := make(map[identity.UUID]bool, len(steps))
	for _, step := range steps {
		stays[step.Actor] = true
	}
	var gone []*slot
	for id, s := range inst.log.slots {
		if !stays[id] {
			gone = append(gone, s)
		}
	}
	slices.SortFunc(gone, func(a, b *slot) int { return cmp.Compare(a.seq, b.seq) }) // Map order must not show.
	steps = slices.DeleteFunc(steps, func(step op) bool {
		s := inst.log.slots[step.Actor]
		return s != nil && s.seq == step.Seq
	})
	if n := len(gone) + len(steps); n > maxBulkEvents {
		for _, s := range gone {
			r.remove(inst, s)
		}
		for _, step := range steps {
			r.insert(inst, step)
		}
		if !r.hasTombstone(h.Node.UUID) {
			r.emit(now, Event{Type: EventReset, Node: h.Node, Reason: fmt.Sprintf("changed: %d actors at once", n), isSnapshot: true})
		}
	} else {
		for _, s := range gone {
			r.drop(now, inst, s.actor, Why{Reason: reasonUnlisted})
		}
		for _, step := range steps {
			r.put(now, inst, step)
		}
	}
	inst.log.Seq = h.Seq
	inst.diverged = inst.log.Hash != h.Hash
}

// put applies a registration. The actors of an evicted instance stay hidden. If it returns, liftTombstone announces them.
func (r *registry) put(now time.Time, inst *instance, step op) {
	if s := r.insert(inst, step); s != nil && !r.hasTombstone(inst.head.Node.UUID) {
		r.emitActor(now, EventActorRegistered, s, Why{})
	}
}

// insert adds an actor to the replica and the index, without an event. It replaces an earlier registration of the same
// actor. It returns nil if the replica is full.
func (r *registry) insert(inst *instance, step op) *slot {
	if old := inst.log.slots[step.Actor]; old != nil {
		r.remove(inst, old)
	}
	// A correct node never exceeds this limit, because its client refuses such a registration.
	if len(inst.log.slots) >= r.maxActors {
		return nil
	}
	s := &slot{instance: inst, actor: step.Actor, name: step.Name, seq: step.Seq, registered: step.Registered}
	r.index.add(s, step.Endpoints)
	inst.log.slots[step.Actor] = s
	inst.log.Hash ^= entryHash(s.actor, s.seq)
	return s
}

// remove takes s out of the replica and the index, without an event.
func (r *registry) remove(inst *instance, s *slot) {
	delete(inst.log.slots, s.actor)
	inst.log.Hash ^= entryHash(s.actor, s.seq)
	r.index.remove(s)
}

// drop applies a deregistration. It emits no event if the instance has a tombstone, because watchers were already
// told that its actors are gone.
func (r *registry) drop(now time.Time, inst *instance, actor identity.UUID, why Why) {
	s := inst.log.slots[actor]
	if s == nil {
		return
	}
	r.remove(inst, s)
	if r.hasTombstone(inst.head.Node.UUID) {
		return
	}
	r.noteEnd(now, s, inst.endsWithNode(why))
	t := EventActorDeregistered
	if why.Canceller != "" {
		t = EventActorCanceled
	}
	r.emitActor(now, t, s, why)
}

// addTombstone stores ts and reports whether it did. It ignores ts if the instance has refuted it, or already has
// a tombstone for the same or a higher incarnation.
func (r *registry) addTombstone(now time.Time, ts tombstone) bool {
	id := ts.Node.UUID
	inst, old := r.instances[id], r.tombstones[id]
	isKnown := r.hasTombstone(id) && old.Inc >= ts.Inc
	isRefuted := inst != nil && inst.head.Inc > ts.Inc
	if isKnown || isRefuted {
		return false
	}
	if old, ok := r.archived(ts.Node); ok && old.Inc >= ts.Inc {
		return false
	}
	wasLive := inst != nil && !r.hasTombstone(id)
	r.putTombstone(now, ts)
	// Watchers hear of the end once, and only for an instance that they were told about.
	if wasLive {
		gone, left := EventActorEvicted, EventNodeEvicted
		if ts.IsFinal() {
			gone, left = EventActorDeregistered, EventNodeLeft
		}
		r.noteLoss(now, inst)
		r.emitAll(now, gone, inst, ts.Reason)
		r.emit(now, Event{Type: left, Node: ts.Node, Reason: ts.Reason, isMinor: ts.IsFinal() && inst.head.Seq == 0})
		inst.since = now // replicaTTL and massFailureWindow count from here.
	}
	// An instance that has left cannot return, so its replica is of no use.
	if ts.IsFinal() && inst != nil {
		r.forget(inst)
	}
	return true
}

// liftTombstone restores an instance that has refuted its tombstone. If the refutation came by gossip and the
// instance was heard here before but is suspect now, it stays suspect. heard is true if the refutation came from the
// instance itself. refuted keeps this registrar from evicting it again while the others hear it; see probeFailed.
func (r *registry) liftTombstone(now time.Time, inst *instance, heard bool) {
	r.deleteTombstone(inst.head.Node.UUID)
	inst.lastSeen = now
	t, reason := EventNodeRestored, "it refuted its eviction"
	if heard || inst.lastHeard.IsZero() {
		inst.clearSuspicion()
	} else if inst.isSuspect() {
		inst.refuted = true
		t, reason = EventNodeSuspect, "it refuted its eviction, but does not answer here"
	}
	r.emit(now, Event{Type: t, Node: inst.head.Node, Reason: reason})
	r.emitAll(now, EventActorRegistered, inst, "")
}

// forget removes an instance, but keeps its tombstone. Its actors disappear from lookups at once, and
// purgeDropped takes them out of the index later.
func (r *registry) forget(inst *instance) {
	inst.isDropped = true
	inst.clearSuspicion()
	r.dropped = append(r.dropped, inst)
	// Move the last instance into the gap, which takes constant time.
	last := r.list[len(r.list)-1]
	r.list[inst.listIndex], last.listIndex = last, inst.listIndex
	r.list[len(r.list)-1] = nil
	r.list = r.list[:len(r.list)-1]
	name := inst.head.Node.Name
	if r.byName[name] = slices.DeleteFunc(r.byName[name], func(other *instance) bool { return other == inst }); len(r.byName[name]) == 0 {
		delete(r.byName, name)
	}
	delete(r.instances, inst.head.Node.UUID)
}

// purgeBatch is the most actors that one step takes out of the index, so that forgetting a large instance does
// not block the loop.
const purgeBatch = 1024

// purgeDropped takes up to purgeBatch actors of forgotten instances out of the index.
func (r *registry) purgeDropped() {
	for room := purgeBatch; len(r.dropped) > 0; {
		inst := r.dropped[0]
		for id, s := range inst.log.slots {
			if room == 0 {
				return
			}
			room--
			r.index.remove(s)
			delete(inst.log.slots, id)
		}
		r.dropped[0] = nil
		r.dropped = r.dropped[1:]
	}
	r.dropped = nil
}

// sweep forgets evicted instances that have not returned, expires tombstones, and frees unused memory.
func (r *registry) sweep(now time.Time) {
	// The list is copied because forget reorders it.
	for _, inst := range slices.Clone(r.list) {
		if r.hasTombstone(inst.head.Node.UUID) && now.Sub(inst.since) > replicaTTL {
			r.forget(inst)
		}
		inst.log.slots = shrink(inst.log.slots, &inst.log.peak)
	}
	r.index.names = shrink(r.index.names, &r.index.peak)
	// Like a map, a slice keeps its memory after most of its elements are gone.
	if cap(r.list) > maxSpare && len(r.list) < cap(r.list)/8 {
		r.list = slices.Clone(r.list)
	}
	r.instances, r.byName = shrink(r.instances, &r.peakInstances), shrink(r.byName, &r.peakNames)
	r.sweepTombstones(now)
	r.sweepAbsent(now)
}
