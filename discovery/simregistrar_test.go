package discovery

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A simRegistrar feeds one core and performs its outputs, as Registrar does.
type simRegistrar struct {
	w           *simWorld
	slot        int
	id          identity.UUID
	name, inbox string // id as a string; the prefix of its inbox subjects
	core        *core  // nil while it is down
	skew        time.Duration

	paused      bool // its process is stopped, and inputs wait in late
	late        []input
	busDown     bool          // the bus is down and reports that
	busSince    time.Duration // when the bus went down
	busSilent   bool          // the bus carries nothing, but reports no error
	health      int
	healthSince time.Duration
	sees        [simRegistrars]bool          // the registrars that its gossip reports as alive
	introduced  [simRegistrars]identity.UUID // those that it has told whether it takes turns
	started     time.Duration
	stopped     time.Duration // when it went down last

	seen          map[identity.UUID]simSeen         // I3
	actors        map[identity.UUID]identity.NodeID // I9
	hidden        map[identity.UUID]bool
	inProbeResult bool          // the current input is a probe result
	taking        bool          // the current input has tombstones from another registrar
	forced        bool          // the current input is or completes an operator's command
	openSince     time.Duration // when evictions were last unblocked
}

// A simSeen is what a registrar had of an instance after the previous step.
type simSeen struct {
	seq   uint64
	inc   uint64 // of the tombstone
	final bool
}

func (r *simRegistrar) up() bool         { return r.core != nil }
func (r *simRegistrar) clock() time.Time { return epoch.Add(r.w.now + r.skew) }
func (r *simRegistrar) String() string   { return fmt.Sprint("r", r.slot) }

func (r *simRegistrar) member() Member {
	return Member{Name: r.String(), ID: r.id, Addr: r.String()}
}

func (r *simRegistrar) start() {
	r.id = r.w.uuid('r')
	r.name, r.inbox = r.id.String(), r.w.subjects.Inbox(r.id, "")
	r.core = newCore(r.clock(), r.id, r.String(), r.w.subjects, r.w.beat)
	if r.w.isPaced() {
		r.offerPacing()
	}
	r.sees = [simRegistrars]bool{}
	r.health = 0
	r.paused = false
	r.late = nil
	r.seen = make(map[identity.UUID]simSeen)
	r.actors, r.hidden = make(map[identity.UUID]identity.NodeID), make(map[identity.UUID]bool)
	r.started = r.w.now
	c := r.core
	tick := func() bool {
		if r.core == c {
			r.tick()
		}
		return r.core == c
	}
	tick()
	r.w.every(r.w.beat/5, tick)
}

// tick passes a tick to the core, with what the gossip has noticed by now.
func (r *simRegistrar) tick() {
	s := &tickInfo{health: r.health}
	if r.busDown {
		s.busError = "no connection"
	}
	for i, other := range r.w.registrars {
		reached := i != r.slot && other != nil && other.up() && r.w.ring.reaches(r.slot, i) && r.w.ring.reaches(i, r.slot)
		if reached != r.sees[i] && (r.w.calm || r.w.chance(0.1)) { // It takes a while to notice.
			r.sees[i] = reached
		}
		if r.sees[i] && other.up() {
			s.alive = append(s.alive, other.member())
			r.introduce(other)
		}
	}
	r.step(input{tick: s})
}

// gossip carries a message to another registrar.
func (r *simRegistrar) gossip(to *simRegistrar, m *message) {
	id := to.id
	from := r.name
	if !r.w.ring.reaches(r.slot, to.slot) {
		return
	}
	r.w.travel(10*time.Millisecond, func(time.Duration) {}, func() {
		if to.up() && to.id == id {
			to.step(input{message: m, via: from})
		}
	})
}

// step passes in to the core, and performs the outputs.
func (r *simRegistrar) step(in input) {
	if r.paused {
		if in.tick == nil {
			r.late = append(r.late, in)
		}
		return
	}
	r.w.steps++
	r.forced = in.command != nil || in.probeResult != nil && r.isCommanded(in.probeResult)
	r.inProbeResult = in.probeResult != nil
	r.taking = in.message != nil && (in.Kind == kindTombstone || in.Kind == kindState)
	out := slices.Clone(r.core.Step(r.clock(), in))
	for _, o := range out {
		r.perform(o)
	}
	r.checkStep()
}

// isCommanded reports whether an operator waits for the probe result.
func (r *simRegistrar) isCommanded(v *probeResult) bool {
	o := r.core.instances[v.node.UUID]
	return o != nil && v.asker == "" && len(r.core.waiting[v.node.UUID]) > 0
}

func (r *simRegistrar) perform(o output) {
	w := r.w
	w.addToTrace(r.slot, o)
	switch o.action {
	case actPublish:
		for _, m := range o.messages {
			r.publish(o.to, o.reply, m)
		}
	case actSend:
		for _, other := range w.registrars {
			if other != r && other.up() && other.name == o.to {
				for _, m := range o.messages {
					r.gossip(other, m)
				}
			}
		}
	case actBroadcast:
		if m := o.messages[0]; m.Kind == kindTombstone {
			r.checkTombstone(m.Tombstones[0])
		}
		for _, other := range w.registrars {
			if other != r && other.up() && !w.chance(0.05) {
				w.after(w.upTo(300*time.Millisecond), func() { r.gossip(other, o.messages[0]) })
			}
		}
	case actProbe:
		r.runProbe(o.probe, 1)
	case actEvent:
		r.replay(o.event)
	case actFinish:
		o.command.finish(o.result, o.err)
	}
}

// publish carries a message to a node. It drops notifications, because simulated nodes do no lookups.
func (r *simRegistrar) publish(subject, reply string, m *message) {
	w := r.w
	if r.busDown || r.busSilent {
		return
	}
	for _, o := range w.nodes {
		if o != nil && subject == w.roll && w.bus.reaches(r.slot, o.at()) {
			w.travel(4*time.Millisecond, func(until time.Duration) { w.recordTrouble(r.slot, o.slot, until) }, func() {
				o.act(func() { o.answerRollCall(m) })
			})
			continue
		}
		if o == nil || subject != o.probeSubject && subject != o.ackSubject || !w.bus.reaches(r.slot, o.at()) {
			continue
		}
		if m.Kind == kindAck {
			r.checkAck(o, m)
		}
		w.travel(4*time.Millisecond, func(until time.Duration) { w.recordTrouble(r.slot, o.slot, until) }, func() {
			o.receive(reply, m)
		})
	}
}

// runProbe models Registrar.runProbe: it tries to reach an instance, and asks whether the brokers still see it.
func (r *simRegistrar) runProbe(p probe, try int) {
	w, c := r.w, r.core
	resultIn := func(d time.Duration, v probeResult) {
		v.probe = p
		w.after(d, func() {
			if r.core == c {
				r.step(input{probeResult: &v})
			}
		})
	}
	o := w.instances[p.node.UUID]
	listens := o != nil && o.lives && w.bus.group[r.slot] == w.bus.group[o.at()]
	switch {
	case r.busDown:
		resultIn(0, probeResult{reason: errors.New("no connection").Error()})
	case !r.busSilent && !listens:
		resultIn(time.Millisecond, probeResult{dead: true, noResponders: true, reason: "no responders"})
	case !r.busSilent && !o.frozen && w.bus.reaches(r.slot, o.at()) && w.bus.reaches(o.at(), r.slot) && !w.chance(w.drop):
		d := w.upTo(10 * time.Millisecond)
		h := o.log.Stamp(o.head)
		resultIn(d, probeResult{answer: &update{Head: h}})
	default:
		if o != nil && o.lives {
			w.recordTrouble(r.slot, o.slot, w.now+probeWait)
		}
		w.after(probeWait, func() {
			switch {
			case r.core != c:
			case try < p.tries:
				r.runProbe(p, try+1)
			case r.busSilent:
				resultIn(probeWait, probeResult{reason: "silent bus"})
			default:
				v := probeResult{dead: true, reason: "no answer"}
				if w.oracle && o != nil && o.lives && w.bus.group[r.slot] == w.bus.group[o.at()] && w.chance(w.oracleRate) {
					v.seenBy = sourceBrokers
				}
				resultIn(0, v)
			}
		})
	}
}

// resume ends a pause, and handles the inputs that arrived meanwhile.
func (r *simRegistrar) resume() {
	late := r.late
	r.paused, r.late = false, nil
	r.started = r.w.now // Its view is out of date.
	for _, in := range late {
		if r.up() {
			r.step(in)
		}
	}
}

// stop ends the registrar, with an announcement or as a crash.
func (r *simRegistrar) stop(gracefully bool) {
	if gracefully = gracefully && !r.paused; gracefully {
		r.step(input{command: &command{finish: func(EvictResult, error) {}}})
		for _, other := range r.w.registrars {
			if other != r && other.up() {
				other.core.registrars.leave(r.id) // The announcement is sent over TCP, so it arrives.
			}
		}
	}
	r.core, r.stopped = nil, r.w.now
	for _, other := range r.w.registrars {
		if gracefully {
			other.sees[r.slot] = false
		}
	}
}

// replay applies an event to a watcher's list (I9).
func (r *simRegistrar) replay(e Event) {
	id := e.Node.UUID
	switch e.Type {
	case EventNodeSuspect:
		r.hidden[id] = true
		if r.inProbeResult {
			r.checkSight("hides", r.w.instances[id])
		}
	case EventNodeRestored:
		delete(r.hidden, id)
	case EventNodeEvicted:
		delete(r.hidden, id)
		r.checkEvicted(r.w.instances[id])
	case EventNodeLeft:
		delete(r.hidden, id)
		if o := r.w.instances[id]; o == nil || !o.left {
			r.w.fail("I3: %v reports that %v left, which did not", r, o)
		}
	case EventActorRegistered:
		r.actors[e.Actor.UUID] = e.Node
	case EventActorDeregistered, EventActorCanceled, EventActorEvicted:
		delete(r.actors, e.Actor.UUID)
	case EventNodeUp, EventReset, eventNodeDraining:
	}
	if e.Type != EventActorRegistered && e.Type != EventActorDeregistered {
		r.w.log("%v: %s %v %s", r, e.Type, r.w.instances[id], e.Reason)
	}
}
