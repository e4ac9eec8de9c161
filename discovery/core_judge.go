package discovery

import (
	"cmp"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// Times and limits of rules 6, 7, 11 and 12. A node that is gone is usually noticed by its
// connection. Otherwise missedBeats heartbeats must be missing before it is probed.
const (
	missedBeats  = 3                      // so many missed heartbeats call for a probe
	quietBeats   = 2                      // so many may be the start of a mass failure
	recheckIn    = 100 * time.Millisecond // between two probes of a run that answers, at least
	ownTrouble   = 600 * time.Millisecond // until a probe is repeated that failed because of this registrar
	secondRound  = 600 * time.Millisecond // until the round that may evict
	staleVerdict = 2 * time.Second        // after that time a verdict means nothing: this process was stopped
	lease        = 10 * time.Second       // how long a run may be seen by others and not answer
	vouchedFor   = time.Minute            // how long another registrar's word counts that it heard a run
	settleDown   = 2 * time.Second        // after the bus is back, until nodes may be back too
	waveFor      = 10 * time.Second       // how long an eviction counts towards a mass failure
	fewRuns      = 3                      // so many may always be evicted together
	maxHealth    = 3                      // with such a health score of the gossip, a registrar cannot trust itself
)

// retries are the pauses between failed probes of a suspect run. The last one repeats.
var retries = []time.Duration{500 * time.Millisecond, time.Second, 2 * time.Second, 4 * time.Second}

// judged is what a registrar knows about a run's signs of life. It is not replicated: each
// registrar judges by what it hears itself.
type judged struct {
	since     time.Time // when the run was first seen, or got its obit
	heard     time.Time // last heartbeat or answer; zero: this registrar never heard it
	late      time.Time // when a heartbeat last came late; zero: none did
	vouched   time.Time // last heard by another registrar
	isDoubted bool      // there is evidence against it, and it has not answered a probe since
	refuted   bool      // it refuted our obit and was not heard here since
	replaced  bool      // a newer run has its name, and it was not heard since
	probing   bool
	asked     time.Time // when the last probe began
	retry     time.Time // no probe before

	suspect time.Time // since when it is hidden; zero: it is not hidden
	deaf    bool      // nobody subscribed for it then
	reason  string    // why
	failed  int       // probes in a row without an answer
	there   time.Time // since when others see it though it does not answer; zero: nobody does
	absent  time.Time // since when nobody sees it; zero: somebody does
	poll    *poll     // the question to other registrars, if there is one
}

// isSuspect reports whether the run is hidden because it does not answer.
func (j *judged) isSuspect() bool { return !j.suspect.IsZero() }

// clearDoubts clears all evidence against the run.
func (j *judged) clearDoubts() {
	j.refuted, j.suspect, j.reason, j.failed = false, time.Time{}, "", 0
	j.there, j.absent, j.poll = time.Time{}, time.Time{}, nil
}

// isHeard reports whether this registrar hears o itself.
func (r *registry) isHeard(now time.Time, o *run) bool {
	return !o.heard.IsZero() && now.Sub(o.heard) <= missedBeats*r.beat
}

// hear records a sign of life.
func (r *registry) hear(now time.Time, o *run) {
	restored := o.isSuspect() && !r.hasObit(o.head.Node.UUID)
	if !o.heard.IsZero() && now.Sub(o.heard) > r.beat+lateBy {
		o.late = now
	}
	o.heard, o.replaced = now, false
	o.clearDoubts()
	if restored {
		r.emit(now, Event{Type: EventNodeRestored, Node: o.head.Node, Reason: "it answers again"})
	}
}

// gate returns why this registrar may judge nobody now, or nothing if it may. What it sees may be
// its own trouble (rule 11).
func (c *core) gate(now time.Time) string {
	known, alive := c.roster.count()
	switch {
	case c.draining:
		return "draining: others judge"
	case c.busError != "":
		return "bus down: " + c.busError
	case now.Before(c.hold):
		return "bus down: until a moment ago"
	case now.Sub(c.looked) > c.beat:
		return "stopped: it has not looked around lately"
	case now.Before(c.warm):
		return "starting: it may not have heard all nodes yet"
	case 2*alive < known:
		return fmt.Sprintf("isolated: it sees %d of %d registrars", alive, known)
	case c.health >= maxHealth && alive > 1: // The score improves only by probing other members. A registrar that is alone has none.
		return fmt.Sprintf("overloaded: the gossip has a health score of %d", c.health)
	default:
		return ""
	}
}

func massFailure(falling, live int) string {
	return fmt.Sprintf("mass failure: %d of %d nodes do not answer, so nobody is evicted", falling, live)
}

// isMassFailure reports whether more runs are failing than may be evicted together (rule 12).
//
// That lasts until enough of them answer again or are evicted by hand. It does not last until all
// have answered: a node that really died would stay suspect for ever, and this registrar could
// never consent to evictions. Restarted runs do not count.
func (c *core) isMassFailure(now time.Time) bool {
	c.live, c.falling = 0, 0
	suspects := 0
	for _, o := range c.list {
		switch {
		case o.replaced:
			continue
		case c.hasObit(o.head.Node.UUID):
			if now.Sub(o.since) > waveFor {
				continue
			}
			c.falling++
		case o.isSuspect():
			suspects++
			c.falling++
		case !o.heard.IsZero() && (o.isDoubted || now.Sub(o.heard) > quietBeats*c.beat):
			c.falling++
		}
		c.live++
	}
	c.wave = suspects > 0 && c.falling > max(fewRuns, c.live*3/10)
	return c.wave
}

// demandProbe makes the run due for a probe, if this registrar ever heard it (rule 7).
func (c *core) demandProbe(o *run) {
	o.isDoubted = true
	if soon := o.asked.Add(recheckIn); !o.isSuspect() && o.retry.After(soon) {
		o.retry = soon
	}
}

// pause stops judging for a while, because this registrar's own bus fails. That says nothing about
// others.
func (c *core) pause(now time.Time) { c.hold = now.Add(missedBeats*c.beat + settleDown) }

// probeDue probes all runs that are due.
func (c *core) probeDue(now time.Time) {
	if now.Before(c.hold) {
		return
	}
	first := c.next
	for i := range c.list {
		at := (first + i) % len(c.list)
		if c.probes >= maxProbes {
			c.next = at
			return
		}
		o := c.list[at]
		if !o.probing && o.poll == nil && !now.Before(o.retry) && !c.hasObit(o.head.Node.UUID) && c.isSuspicious(now, o) {
			c.probe(now, o)
		}
	}
}

func (c *core) probe(now time.Time, o *run) {
	c.probes++
	o.probing, o.asked = true, now
	c.do(output{act: actProbe, probe: probe{node: o.head.Node, tries: min(probeTries+o.failed, morePatient)}})
}

func (c *core) isSuspicious(now time.Time, o *run) bool {
	if o.isSuspect() {
		return true
	}
	if o.heard.IsZero() { // It is left to others that hear it.
		return now.Sub(later(o.since, o.vouched)) > vouchedFor
	}
	return o.isDoubted || !c.isHeard(now, o)
}

// A probe asks a run whether it is alive.
type probe struct {
	node   identity.NodeID
	tries  int
	asker  string // the member that wants to know; empty: this registrar
	round  uint64 // of the asker
	leased bool   // the asker has waited long enough for a run that others see
}

// A verdict is the result of a probe.
type verdict struct {
	probe
	answer *update // of the run, if it answered
	dead   bool    // nobody subscribes, or nobody answered
	deaf   bool    // nobody subscribes
	there  string  // who sees it nevertheless; empty: nobody
	reason string
}

// judge handles the verdict on a run.
func (c *core) judge(now time.Time, v verdict) {
	c.probes--
	o := c.runs[v.node.UUID]
	if v.asker != "" {
		c.sendOpinion(now, v)
		return
	}
	if o == nil { // It has left.
		c.decide(now, nil, v)
		return
	}
	o.probing = false
	if v.answer != nil {
		o.isDoubted, o.retry = false, now.Add(recheckIn)
		c.merge(now, *v.answer, true)
	}
	c.decide(now, o, v)
	switch {
	case v.answer != nil, c.hasObit(v.node.UUID):
	case !v.dead, o.heard.After(o.asked), now.Sub(o.asked) > staleVerdict, c.gate(now) != "":
		// It may be our own trouble, or the run has given a sign of life since.
		o.retry = now.Add(ownTrouble)
	default:
		c.probeFailed(now, o, v)
	}
}

// probeFailed hides a run that did not answer, and evicts it if rules 6, 13 and 16 allow that.
func (c *core) probeFailed(now time.Time, o *run, v verdict) {
	o.isDoubted, o.reason = false, v.reason
	if !o.isSuspect() {
		o.suspect, o.deaf = now, v.deaf
		c.emit(now, Event{Type: EventNodeSuspect, Node: v.node, Reason: v.reason})
	}
	o.retry = now.Add(retries[min(o.failed, len(retries)-1)])
	o.failed++
	if v.there != "" {
		o.absent = time.Time{}
		if o.there.IsZero() {
			o.there = now
		}
		o.reason = fmt.Sprintf("%s, but %s sees it", v.reason, v.there)
		if now.Sub(o.there) < lease {
			return
		}
	} else {
		o.there = time.Time{}
		if o.absent.IsZero() {
			o.absent = now
		}
	}
	switch {
	case o.refuted && now.Sub(o.vouched) < vouchedFor: // Others hear it.
	case v.there == "" && now.Sub(o.absent) < secondRound: // By then a connection that was reset is back.
		o.retry = o.absent.Add(secondRound)
	case c.isSpared(now, o):
		if end := o.heard.Add(spareFor); end.Before(o.retry) {
			o.retry = end
		}
	case c.roster.needsConsent():
		c.askConsent(now, o)
	default:
		c.evictUnlessHeld(now, o)
	}
}

// evictUnlessHeld evicts a run, unless the gate is closed or there is a mass failure.
func (c *core) evictUnlessHeld(now time.Time, o *run) {
	if c.gate(now) == "" && !c.isMassFailure(now) {
		c.evictRun(now, o, o.reason, "")
	}
}

// evictRun evicts a run at all registrars.
func (c *core) evictRun(now time.Time, o *run, reason, by string) {
	ob := obit{
		Node: o.head.Node, Inc: o.head.Inc, Reason: clip(reason), By: clipName(cmp.Or(by, c.name)), At: now.UnixNano(),
	}
	if c.addObit(now, ob) {
		c.spreadObit(ob)
	}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
