package discovery

import (
	"slices"

	"github.com/tandem-actors/tandem/identity"
)

// unpacedBeats is how long a node accepts no offer after a registrar has ended its pacing. Meanwhile the other
// registrars learn of that one, so the node does not switch back and forth.
const unpacedBeats = 60

// toAllBeats is how often a paced node sends a heartbeat to all registrars. Otherwise a registrar that has no gossip
// with the others, and whose roll call was lost, would never hear the node.
const toAllBeats = 120

// A pacer decides which registrars get a node's heartbeats, and when (rule 22). It has no clock, and counts time in
// calls of tick. It is not safe for concurrent use.
type pacer struct {
	beat         int        // the current time; it starts at a random value, which spreads the turns of all nodes
	receivers    []receiver // in the order of their turns; empty unless the node is paced
	stride       uint8      // that of the last offer
	sum          uint64     // the hash of the registrars in the last offer
	unpacedUntil int        // offers are ignored before this beat
	mayReconnect bool       // as of the last tick
	mustAnnounce bool       // registrars may not know when their next turn is
	refusals     int        // consecutive heartbeats that had no subscriber
	wasRefused   bool       // the last heartbeat is among them
}

// A receiver is a registrar that takes turns.
type receiver struct {
	id         identity.UUID
	unlistedAt int // since when offers leave it out, or 0
}

// A turn is a heartbeat for one registrar.
type turn struct {
	registrar identity.UUID
	next      uint8 // beats until its next one
}

// newPacer returns the pacer of a node that is not paced yet.
func newPacer(node identity.UUID) *pacer { return &pacer{beat: 1 + int(entryHash(node, 0)%(1<<16))} }

func (p *pacer) isPaced() bool { return len(p.receivers) > 0 }

// isDueForAll reports whether all registrars get a heartbeat at this beat, even if the node is paced.
func (p *pacer) isDueForAll() bool { return p.beat%toAllBeats == 0 }

// gap returns the time between two heartbeats. A node that may reconnect skips no beat, because its time to return
// counts from its first missing heartbeat (rule 21).
func (p *pacer) gap() int {
	if p.mayReconnect {
		return 1
	}
	return int(p.stride)
}

// cycle returns the time between two turns of a registrar.
func (p *pacer) cycle() int { return p.gap() * len(p.receivers) }

// tick advances the time by one beat, and returns the heartbeats that are due. If isPaced is false, the node must send
// one to all registrars instead.
func (p *pacer) tick(mayReconnect bool) (turns []turn, isPaced bool) {
	p.beat++
	if mayReconnect != p.mayReconnect {
		p.mayReconnect, p.mustAnnounce = mayReconnect, true
	}
	p.dropUnlisted()
	cycle := p.cycle()
	for i, r := range p.receivers {
		next := cycle - (p.beat+cycle-i*p.gap())%cycle
		if next == cycle || p.mustAnnounce {
			turns = append(turns, turn{r.id, uint8(next)})
		}
	}
	p.mustAnnounce = false
	if len(turns) > 0 {
		if !p.wasRefused {
			p.refusals = 0
		}
		p.wasRefused = false
	}
	return turns, p.isPaced()
}

// dropUnlisted removes the registrars that offers have left out for more than a cycle. One that is only cut off from
// the others has had a turn by then, and has answered with an offer that lists it.
func (p *pacer) dropUnlisted() {
	before, limit := len(p.receivers), p.cycle()+missedBeats
	p.receivers = slices.DeleteFunc(p.receivers, func(r receiver) bool { return r.unlistedAt != 0 && p.beat-r.unlistedAt > limit })
	if len(p.receivers) != before {
		p.announce()
	}
}

// pace returns what a heartbeat says. next is that of its turn, or 0 for a heartbeat to all registrars.
func (p *pacer) pace(next uint8) *pace {
	if p.beat < p.unpacedUntil {
		return nil
	}
	return &pace{Stride: p.stride, Sum: p.sum, Cycle: uint8(p.cycle()), Next: next}
}

// announce gives every registrar a heartbeat at the next tick, which tells it when its turn is.
func (p *pacer) announce() { p.mustAnnounce = true }

// accept applies a registrar's offer.
func (p *pacer) accept(o *offer) {
	if o.Stride == 0 {
		p.stop()
		return
	}
	if p.beat < p.unpacedUntil {
		return
	}
	if o.Stride != p.stride {
		p.announce()
	}
	p.stride, p.sum = o.Stride, hashRegistrars(o.Registrars)
	for i, r := range p.receivers {
		if r.unlistedAt == 0 {
			p.receivers[i].unlistedAt = p.beat
		}
	}
	for _, id := range o.Registrars {
		p.list(id)
	}
}

// list gives a registrar turns, or lets it keep them.
func (p *pacer) list(id identity.UUID) {
	i := slices.IndexFunc(p.receivers, func(r receiver) bool { return r.id == id })
	switch {
	case i >= 0:
		p.receivers[i].unlistedAt = 0
	case len(p.receivers) < maxTurns:
		p.receivers = append(p.receivers, receiver{id: id})
		p.announce()
	}
}

// rollCall reports whether the next tick answers a roll call. That spreads the answers of all nodes over a beat.
// Otherwise the node must send a heartbeat to all registrars now.
func (p *pacer) rollCall(registrar identity.UUID, takesTurns bool) (isAnswered bool) {
	if !p.isPaced() {
		return false
	}
	if !takesTurns {
		p.stop()
		return false
	}
	p.list(registrar)
	p.sum = 0 // This asks for offers, which remove the registrar again if it dies before the others meet it.
	p.announce()
	return true
}

// refuse records that a heartbeat had no subscriber. If all registrars are gone, none can name their successors, so the
// node sends to all again until it gets an offer.
func (p *pacer) refuse() {
	p.wasRefused = true
	if p.refusals++; p.refusals >= len(p.receivers) {
		p.receivers = nil
		p.sum, p.refusals = 0, 0
	}
}

// stop ends the pacing for unpacedBeats.
func (p *pacer) stop() { *p = pacer{beat: p.beat, unpacedUntil: p.beat + unpacedBeats} }
