package discovery

import (
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A simNode is one instance of a node: a pure model of discovery.Client.
type simNode struct {
	w      *simWorld
	slot   int
	head   head
	log    nodeLog
	hashes []uint64 // hash of the log, by its length
	acked  uint64   // highest sequence number that a registrar has acknowledged

	lives     bool
	left      bool
	forced    bool // an operator has evicted it
	corrupted bool // a replica of its log was corrupted, and may have spread
	died      time.Duration
	frozen    bool
	late      []func() // what it does when it is no longer frozen
	actors    []identity.UUID
	wrote     []time.Duration // when each operation was written

	pacer      *pacer // nil if it never paces, like a node of an earlier release
	atLastBeat progress
	skipped    [simRegistrars]time.Duration // when each registrar was last seen to have no turns

	probeSubject, ackSubject, logSubject string
}

// at returns the node's index in a simNet.
func (o *simNode) at() int { return simRegistrars + o.slot }

func (o *simNode) String() string {
	if o == nil {
		return "no node"
	}
	return fmt.Sprintf("%s/%d", o.head.Node.Name, o.head.Epoch)
}

func (w *simWorld) startNode(slot int) {
	id := w.uuid('n')
	o := &simNode{
		w: w, slot: slot, log: newNodeLog(), hashes: []uint64{0}, lives: true,
		// The clock of a node is only a hint: later instances usually have higher epochs, but not always.
		head:         head{Node: identity.NodeID{Name: fmt.Sprint("n", slot), UUID: id}, Epoch: uint64(1000 + w.now/time.Second*2 - w.upTo(8*time.Second)/time.Second)},
		probeSubject: w.subjects.Probe(id), ackSubject: w.subjects.Ack(id), logSubject: w.subjects.Log(id.String()),
	}
	w.nodes[slot], w.instances[id] = o, o
	for i := range w.registrars {
		w.recordTrouble(i, slot, w.now)
	}
	if w.isPaced() && (slot > 0 || w.chance(0.5)) {
		o.pacer = newPacer(id)
		o.pacer.beat += w.rng.IntN(toAllBeats) // All seeds have the same uuids.
	}
	o.publish("")
	w.every(w.beat, func() bool {
		o.beat()
		return o.lives
	})
	o.work()
}

// act calls do now or, if the instance is frozen, when it resumes.
func (o *simNode) act(do func()) {
	switch {
	case !o.lives:
	case o.frozen:
		o.late = append(o.late, do)
	default:
		do()
	}
}

// work registers and deregisters actors at random times.
func (o *simNode) work() {
	o.w.after(o.w.upTo(5*time.Second), func() {
		o.act(func() {
			if o.w.now > simChaos+simCalm-simKnown {
				return
			}
			if len(o.actors) > 0 && o.w.chance(0.4) {
				i := o.w.rng.IntN(len(o.actors))
				o.write(op{Actor: o.actors[i], Gone: &Why{Reason: "over"}})
				o.actors = append(o.actors[:i:i], o.actors[i+1:]...)
				return
			}
			id := o.w.uuid('a')
			o.actors = append(o.actors, id)
			o.write(op{Actor: id, Name: fmt.Sprint("a", o.w.rng.IntN(4)), Registered: int64(o.w.now)})
		})
		if o.lives {
			o.work()
		}
	})
}

func (o *simNode) write(step op) {
	o.log.Seq++
	step.Seq = o.log.Seq
	if step.Gone != nil {
		o.log.Drop(step.Actor)
	} else {
		o.log.Put(&step)
	}
	o.hashes = append(o.hashes, o.log.Hash)
	o.wrote = append(o.wrote, o.w.now)
	o.publish(o.ackSubject, step)
}

func (o *simNode) publish(reply string, steps ...op) {
	m := &message{Kind: kindUpdate, Update: &update{Head: o.log.Stamp(o.head), Ops: steps}}
	if o.pacer != nil && len(steps) == 0 {
		m.Pace = o.pacer.pace(0)
	}
	o.w.toRegistrars(o, o.logSubject, reply, m)
}

// receive handles a message from a registrar.
func (o *simNode) receive(reply string, m *message) {
	o.act(func() {
		switch m.Kind {
		case kindAck:
			o.acked = max(o.acked, m.Update.Head.Seq)
		case kindOffer:
			o.pacer.accept(m.Offer)
			o.recordCycle()
		case kindPull:
			for _, part := range updateMessages(o.log.Snapshot(o.head, partSize)) {
				o.w.toRegistrars(o, reply, o.ackSubject, part)
			}
		case kindTombstone:
			if ts := m.Tombstones[0]; ts.Node == o.head.Node && ts.Inc == o.head.Inc && !ts.IsFinal() {
				o.head.Inc = ts.Inc + 1
				o.w.log("%v refutes", o)
				o.publish(o.ackSubject)
			}
		default: // simRegistrar.runProbe answers probes.
		}
	})
}

// settled returns the length that the log had simKnown ago.
func (o *simNode) settled() uint64 {
	n := len(o.wrote)
	for n > 0 && o.w.now-o.wrote[n-1] < simKnown {
		n--
	}
	return uint64(n)
}

// die ends the instance, with a leave or as a crash.
func (o *simNode) die(gracefully bool) {
	w := o.w
	if gracefully && !o.frozen {
		o.left = true
		m := &message{Kind: kindLeave, Update: &update{Head: o.log.Stamp(o.head)}}
		for range 2 { // A client tries twice.
			w.toRegistrars(o, o.logSubject, "", m)
		}
	}
	o.lives, o.died = false, w.now
	w.nodes[o.slot] = nil
	if w.advisories && !o.left {
		for _, r := range w.registrars {
			if r.up() && !r.busDown && !r.busSilent && w.bus.group[r.slot] == w.bus.group[o.at()] {
				w.after(w.upTo(5*time.Millisecond), func() { r.evidence(o.head.Node.UUID, identity.UUID{}) })
			}
		}
	}
}

// evidence delivers a client's or the broker's report against an instance.
func (r *simRegistrar) evidence(node, actor identity.UUID) {
	if r.up() {
		r.step(input{message: &message{Kind: kindEvidence, Node: node, Actor: actor}})
	}
}

func (o *simNode) thaw() {
	late := o.late
	o.frozen, o.late = false, nil
	for _, do := range late {
		o.act(do)
	}
}
