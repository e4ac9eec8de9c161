package discovery

import (
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A simOwner is one instance of a node: a pure model of [Client].
type simOwner struct {
	w      *simWorld
	slot   int
	head   head
	log    nodeLog
	hashes []uint64 // of the log, by its length
	acked  uint64   // the longest that a registrar said it has

	lives   bool
	left    bool
	forced  bool // an operator had it evicted
	spoiled bool // a copy of its log was; others may have it from there until they hear the instance
	died    time.Duration
	frozen  bool
	late    []func() // what waits for the thaw
	actors  []identity.UUID
	wrote   []time.Duration // when each operation was written

	probeSubject, ackSubject, logSubject string
}

// at is the owner's place in the networks.
func (o *simOwner) at() int { return simRegistrars + o.slot }

func (o *simOwner) String() string {
	if o == nil {
		return "nobody"
	}
	return fmt.Sprintf("%s/%d", o.head.Node.Name, o.head.Epoch)
}

func (w *simWorld) startOwner(slot int) {
	id := w.uuid('n')
	o := &simOwner{
		w: w, slot: slot, log: newNodeLog(), hashes: []uint64{0}, lives: true,
		// The clock of a node is a hint only: later runs have greater epochs most of the time.
		head:         head{Node: identity.NodeID{Name: fmt.Sprint("n", slot), UUID: id}, Epoch: uint64(1000 + w.now/time.Second*2 - w.upTo(8*time.Second)/time.Second)},
		probeSubject: w.subjects.probe(id), ackSubject: w.subjects.ack(id), logSubject: w.subjects.log(id.String()),
	}
	w.owners[slot], w.runs[id] = o, o
	for i := range w.registrars {
		w.blame(i, slot, w.now)
	}
	o.publish("")
	w.every(simBeat, func() bool {
		o.act(func() { o.publish("") })
		return o.lives
	})
	o.work()
}

// act does something, after the thaw if the instance is frozen.
func (o *simOwner) act(do func()) {
	switch {
	case !o.lives:
	case o.frozen:
		o.late = append(o.late, do)
	default:
		do()
	}
}

// work has actors come and go.
func (o *simOwner) work() {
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

func (o *simOwner) write(step op) {
	o.log.seq++
	step.Seq = o.log.seq
	if step.Gone != nil {
		o.log.drop(step.Actor)
	} else {
		o.log.put(step.entry(o.head.Node))
	}
	o.hashes = append(o.hashes, o.log.hash)
	o.wrote = append(o.wrote, o.w.now)
	o.publish(o.ackSubject, step)
}

func (o *simOwner) publish(reply string, steps ...op) {
	m := &message{Kind: kindUpdate, Update: &update{Head: o.log.stamp(o.head), Ops: steps}}
	o.w.toRegistrars(o, o.logSubject, reply, m)
}

// receive takes a message of a registrar.
func (o *simOwner) receive(reply string, m *message) {
	o.act(func() {
		switch m.Kind {
		case kindAck:
			o.acked = max(o.acked, m.Update.Head.Seq)
		case kindPull:
			for _, part := range updates(o.log.snapshot(o.head, partSize)) {
				o.w.toRegistrars(o, reply, o.ackSubject, part)
			}
		case kindTombstone:
			if ts := m.Tombstones[0]; ts.Node == o.head.Node && ts.Inc == o.head.Inc && !ts.isFinal() {
				o.head.Inc = ts.Inc + 1
				o.w.log("%v refutes", o)
				o.publish(o.ackSubject)
			}
		default: // Probes are answered where they are asked.
		}
	})
}

// settled returns how far the log was a while ago.
func (o *simOwner) settled() uint64 {
	n := len(o.wrote)
	for n > 0 && o.w.now-o.wrote[n-1] < simKnown {
		n--
	}
	return uint64(n)
}

// die ends the instance as a crash, or with its leave.
func (o *simOwner) die(gracefully bool) {
	w := o.w
	if gracefully && !o.frozen {
		o.left = true
		m := &message{Kind: kindLeave, Update: &update{Head: o.log.stamp(o.head)}}
		for range leaveTries {
			w.toRegistrars(o, o.logSubject, "", m)
		}
	}
	o.lives, o.died = false, w.now
	w.owners[o.slot] = nil
	if w.advisories && !o.left {
		for _, r := range w.registrars {
			if r.up() && !r.busDown && !r.busSilent && w.bus.group[r.slot] == w.bus.group[o.at()] {
				w.after(w.upTo(5*time.Millisecond), func() { r.evidence(o.head.Node.UUID, identity.UUID{}) })
			}
		}
	}
}

// evidence is a client's or the broker's word against an instance.
func (r *simRegistrar) evidence(node, actor identity.UUID) {
	if r.up() {
		r.step(input{message: &message{Kind: kindEvidence, Node: node, Actor: actor}})
	}
}

func (o *simOwner) thaw() {
	late := o.late
	o.frozen, o.late = false, nil
	for _, do := range late {
		o.act(do)
	}
}
