package discovery

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// Consent of other registrars to an eviction (rule 13).
const (
	consentOf   = 2 // how many registrars are asked, at most
	consentFrom = 3 // so many registrars make consent necessary; with two, nobody could tell which is cut off
	consentWait = 500 * time.Millisecond
)

// What a registrar reports about a run that it was asked to probe.
const (
	sawLife    = 1
	sawNoLife  = 2
	sawNothing = 3 // It cannot tell.
)

// A poll asks other registrars whether they reach a run.
type poll struct {
	round  uint64 // distinguishes its answers from those to an earlier poll
	until  time.Time
	asked  []string // registrars that have not answered yet
	agreed int
	life   bool
}

// askConsent asks other registrars to probe o now.
func (c *core) askConsent(now time.Time, o *run) {
	id := o.head.Node.UUID
	if asked := c.roster.toConsult(id); len(asked) > 0 {
		c.rounds++
		o.poll = &poll{round: c.rounds, until: now.Add(consentWait), asked: asked}
		for _, member := range asked {
			c.send(member, &message{Kind: kindAsk, Node: id, Round: c.rounds, Has: !o.there.IsZero()})
		}
	}
}

// takeAsk probes a run for another registrar. If this registrar may judge nobody at the moment, it
// answers that it cannot tell.
func (c *core) takeAsk(now time.Time, in input) {
	if c.gate(now) != "" || c.probes >= maxProbes {
		c.send(in.via, &message{Kind: kindOpinion, Node: in.Node, Round: in.Round, State: sawNothing})
		return
	}
	c.probes++
	node := identity.NodeID{UUID: in.Node}
	if o := c.runs[in.Node]; o != nil {
		node = o.head.Node
	}
	c.do(output{act: actProbe, probe: probe{node: node, tries: 1, asker: in.via, round: in.Round, leased: in.Has}})
}

// sendOpinion sends the result of a probe to the registrar that asked, and stores the run's answer.
func (c *core) sendOpinion(now time.Time, v verdict) {
	m := &message{Kind: kindOpinion, Node: v.node.UUID, Round: v.round, State: sawNothing}
	switch o := c.runs[v.node.UUID]; {
	case v.answer != nil:
		m.State, m.Update = sawLife, v.answer
		c.merge(now, *v.answer, true)
	case v.there != "" && !v.leased: // A run that somebody sees gets time (rule 6).
		m.State = sawLife
	case o != nil && c.isSpared(now, o): // The asker may have seen no late heartbeat.
		m.State = sawLife
	case v.dead && c.gate(now) == "" && !c.isMassFailure(now):
		m.State = sawNoLife
	}
	c.send(v.asker, m)
}

// takeOpinion counts the answer of another registrar.
func (c *core) takeOpinion(now time.Time, in input) {
	o := c.runs[in.Node]
	if o == nil {
		return
	}
	if in.State == sawLife && in.Update != nil && in.Update.Head.Node == o.head.Node {
		if c.merge(now, *in.Update, false) != nil {
			o.vouched, o.source = now, in.via
		}
	}
	t := o.poll
	if t == nil || !now.Before(t.until) || t.round != in.Round || !slices.Contains(t.asked, in.via) {
		return
	}
	t.asked = slices.DeleteFunc(t.asked, func(member string) bool { return member == in.via })
	switch in.State {
	case sawLife:
		t.life = true
	case sawNoLife:
		t.agreed++
	}
	if len(t.asked) == 0 {
		c.countConsent(now, o)
	}
}

// countConsent ends the poll about o. The run is evicted if at least one other registrar found it
// dead and none found it alive. Otherwise it stays suspect and is probed again.
func (c *core) countConsent(now time.Time, o *run) {
	t := o.poll
	o.poll = nil
	if t.agreed > 0 && !t.life {
		c.evictUnlessHeld(now, o)
	}
}
