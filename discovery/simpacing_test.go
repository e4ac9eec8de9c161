package discovery

import (
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// From this seed on, the few nodes of a simulation pace their heartbeats like those of a large cluster (rule 22).
const simPaced = 1_000_000_000

func TestSimulator_pacedInvariantsHold(t *testing.T) { simulate(t, nil, simPaced+*simFrom, simQuick) }

func TestLongSimulator_pacedInvariantsHold(t *testing.T) {
	simulate(t, nil, simPaced+*simFrom, simLong*testkit.Long(t))
}

func TestSimulator_pacedNodeIsEvictedInTheStatedTime(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		closedAfter      time.Duration // from the node's last action to the end of its connection
		earliest, latest time.Duration
	}{
		"killed":                    {0, secondRoundDelay, time.Second},
		"frozen":                    {time.Hour, 7 * time.Second, nodeLease},
		"frozen, and dropped early": {5 * time.Second, 7 * time.Second, nodeLease},
		"frozen, and dropped late":  {8 * time.Second, 7 * time.Second, nodeLease},
	} {
		for seed := range uint64(9) {
			w := newSimWith(simPaced+seed, func(w *simWorld) {
				w.calm, w.oracle = true, true
				w.oracleRate = 1
			})
			o := w.nodes[1]
			w.after(10*time.Second+w.upTo(6*time.Second), func() {
				if !o.pacer.isPaced() {
					w.fail("%v is not paced", o)
				}
				o.frozen = true
				w.after(tt.closedAfter, func() { o.die(false) })
				w.after(tt.earliest, func() { o.checkEvictedBy(0, 0) })
				w.after(tt.latest, func() { o.checkEvictedBy(1, simRegistrars) })
				w.after(tt.latest+pollTimeout, func() { o.checkEvictedBy(simRegistrars, simRegistrars) })
			})
			if failure := w.run(); failure != "" {
				t.Errorf("%s, seed %d: %s", name, w.seed, failure)
			}
		}
	}
}

// checkEvictedBy checks how many registrars have evicted the instance.
func (o *simNode) checkEvictedBy(least, most int) {
	count := 0
	for _, r := range o.w.registrars {
		if r.core.hasTombstone(o.head.Node.UUID) {
			count++
		}
	}
	if count < least || count > most {
		o.w.fail("%d registrars have evicted %v, want %d to %d", count, o, least, most)
	}
}

func (w *simWorld) isPaced() bool { return w.seed >= simPaced }

// offerPacing makes a new core offer a stride of 4, 2 or 1. Some restart as one that takes no turns, as in a rollback.
func (r *simRegistrar) offerPacing() {
	r.core.nodesPerStride = 1 + int(r.w.seed%3)
	r.core.hasAdvisories = r.w.now == 0 || r.w.chance(0.8)
	r.introduced = [simRegistrars]identity.UUID{}
}

// introduce models gossipGroup.introduce.
func (r *simRegistrar) introduce(other *simRegistrar) {
	if r.w.isPaced() && r.introduced[other.slot] != other.id {
		r.introduced[other.slot] = other.id
		r.gossip(other, &message{Kind: kindState, Has: r.core.hasAdvisories})
	}
}

// hearsSince returns since when r must have been getting the heartbeats of o. After a fault, its turn may be a cycle away.
func (r *simRegistrar) hearsSince(o *simNode) time.Duration {
	return max(r.w.trouble[r.slot][o.slot], o.skipped[r.slot]) + r.w.longestCycle
}

// sendsTo reports whether r gets regular heartbeats of the instance.
func (o *simNode) sendsTo(r *simRegistrar) bool {
	hasTurns := func(to receiver) bool { return to.id == r.id }
	return o.pacer == nil || !o.pacer.isPaced() || slices.ContainsFunc(o.pacer.receivers, hasTurns)
}

// recordCycle must follow each call that may lengthen the pacer's cycle.
func (o *simNode) recordCycle() {
	o.w.longestCycle = max(o.w.longestCycle, time.Duration(o.pacer.cycle())*o.w.beat)
}

// beat models Client.heartbeat.
func (o *simNode) beat() {
	switch {
	case o.pacer == nil:
		o.act(func() { o.publish("") })
	case o.frozen: // It misses the beat, and notices that at its next one.
		o.pacer.announce()
	case o.lives:
		turns, isPaced := o.pacer.tick(false)
		if !isPaced || o.log.progress != o.atLastBeat || o.pacer.isDueForAll() {
			o.publish("")
		}
		for _, t := range turns {
			o.sendTurn(t)
		}
		o.atLastBeat = o.log.progress
	}
	for _, r := range o.w.registrars {
		if !o.sendsTo(r) {
			o.skipped[r.slot] = o.w.now
		}
	}
}

// sendTurn carries a heartbeat to one registrar, or the broker's refusal to the node.
func (o *simNode) sendTurn(t turn) {
	w := o.w
	for _, r := range w.registrars {
		subscribes := r.up() && !r.busDown && w.bus.group[r.slot] == w.bus.group[o.at()]
		if r.id == t.registrar && subscribes {
			m := &message{Kind: kindUpdate, Update: &update{Head: o.atLastBeat.Stamp(o.head)}, Pace: o.pacer.pace(t.next)}
			if err := m.Pace.check(); err != nil {
				w.fail("%v: %v", o, err)
			}
			w.toRegistrar(o, r, r.inbox+o.head.Node.UUID.String(), o.ackSubject, m)
			return
		}
	}
	w.after(time.Millisecond, func() { o.act(o.pacer.refuse) })
}

// answerRollCall models Client.handleRollCall.
func (o *simNode) answerRollCall(m *message) {
	if o.pacer != nil && o.pacer.rollCall(m.Node, m.Has) {
		o.recordCycle()
		return
	}
	o.publish(o.ackSubject)
}
