package detector

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

const (
	beginWithin = 20 * time.Second
	killTakes   = 5 * time.Second // From a deadline to the end of the processes.
)

// A trial has one run, its node, a store and changing dispatchers. It goes on in steps of a true second.
type trial struct {
	*rand.Rand
	now    time.Duration
	events map[time.Duration][]func()
	calm   int // Faults happen about once in so many seconds.

	stored   Run
	progress Checkpoint
	leader   *leader // The one whose commits succeed.

	speed     float64       // Of the node's clock.
	confirmed time.Duration // When the node has sent the last renewal that was confirmed.
	begun     time.Duration // Zero until the work begins.
	cutUntil  time.Duration
	killed    time.Duration // When the shim has found a deadline passed, or zero.
}

// A leader is the dispatcher of one term.
type leader struct {
	*Machine
	epoch       time.Time
	speed       float64
	frozenUntil time.Duration
}

func (w *trial) seconds(most int) time.Duration { return time.Duration(1+w.IntN(most)) * time.Second }
func (w *trial) isFaulty() bool                 { return w.IntN(w.calm) == 0 }
func (w *trial) anySpeed() float64              { return 1 + 0.00049*float64(2*w.IntN(2)-1) }

// send delivers a message between the node and the registrars: soon, late or never.
func (w *trial) send(deliver func()) {
	at := w.now + time.Second
	if w.IntN(10) == 0 {
		at += w.seconds(90)
	}
	if w.now >= w.cutUntil {
		w.events[at] = append(w.events[at], deliver)
	}
}

func (l *leader) clock(now time.Duration) time.Time {
	return l.epoch.Add(time.Duration(float64(now) * l.speed))
}

func (w *trial) elect() {
	l := &leader{epoch: time.Unix(w.Int64N(1<<32), 0), speed: w.anySpeed()}
	l.Machine = New(l.clock(w.now))
	l.Watch(w.stored)
	l.Resume(w.progress)
	w.leader = l
}

// hasPassed reports whether a limit has passed by the clock of the node.
func (w *trial) hasPassed(limit, since time.Duration) bool {
	return limit > 0 && float64(w.now-since)*w.speed >= float64(limit)
}

func (w *trial) stepNode() {
	switch {
	case w.killed > 0:
		return
	case w.hasPassed(w.stored.LostAfter, w.confirmed), w.begun > 0 && w.hasPassed(w.stored.KilledAfter, w.begun):
		w.killed = w.now
		return
	case w.begun == 0 && !w.hasPassed(beginWithin, w.confirmed) && w.IntN(30) == 0:
		w.begun = w.now
		w.send(func() { w.stored.BeginsWithin = 0 })
	}
	if w.IntN(3) == 0 {
		sent, l := w.now, w.leader
		w.send(func() { w.renew(l, sent) })
	}
}

// renew gives l a renewal. A frozen leader gets it when it wakes up, and may have been replaced by then.
func (w *trial) renew(l *leader, sent time.Duration) {
	if w.now < l.frozenUntil {
		w.events[l.frozenUntil] = append(w.events[l.frozenUntil], func() { w.renew(l, sent) })
		return
	}
	l.Advance(l.clock(w.now))
	l.Renew(node, run)
	if l == w.leader {
		w.send(func() { w.confirmed = max(w.confirmed, sent) })
	}
}

// stepLeader does the chores, and reports whether they give the verdict.
func (w *trial) stepLeader() bool {
	l := w.leader
	if w.now < l.frozenUntil {
		return false
	}
	l.Advance(l.clock(w.now))
	l.Watch(w.stored)
	if w.IntN(20) == 0 {
		l.SetSilent([]identity.UUID{node}) // Safety must not depend on whether that is true.
		w.progress = l.Checkpoint(time.Second, 1)
	}
	return l.isDue()
}

// play returns at the verdict. The node vanishes at last, and the other faults end then.
func (w *trial) play(t *testing.T, seed uint64) {
	vanishes := w.seconds(1 << w.IntN(11))
	end := vanishes + withMargin(max(w.stored.LostAfter, w.stored.KilledAfter)) + 10*time.Minute
	for w.elect(); !w.stepLeader(); {
		w.now += time.Second
		switch {
		case w.now > end:
			t.Fatalf("seed %d: no verdict after %v for %+v", seed, w.now, w.stored)
		case w.now >= vanishes:
			w.cutUntil = 2 * end
		case w.isFaulty():
			w.elect()
		case w.isFaulty():
			w.leader.frozenUntil = w.now + w.seconds(120)
		case w.isFaulty():
			w.cutUntil = w.now + w.seconds(120)
		}
		w.stepNode()
		for _, deliver := range w.events[w.now] {
			deliver()
		}
	}
}

func TestMachine_V3_theWorkIsDeadBeforeItsVerdict(t *testing.T) {
	t.Parallel()
	limits := []time.Duration{0, 10 * time.Second, 40 * time.Second, 5 * time.Minute, 4 * time.Hour}
	for seed := range uint64(1000) {
		w := &trial{Rand: rand.New(rand.NewPCG(seed, 0)), events: make(map[time.Duration][]func())}
		w.speed, w.calm = w.anySpeed(), 20+w.IntN(400)
		w.stored = Run{ID: run, Node: node, BeginsWithin: beginWithin}
		for w.stored.LostAfter+w.stored.KilledAfter == 0 {
			w.stored.LostAfter, w.stored.KilledAfter = limits[w.IntN(len(limits))], limits[w.IntN(len(limits))]
		}
		w.play(t, seed)
		isDead := w.killed > 0 && w.now >= w.killed+killTakes
		cannotBegin := w.begun == 0 && w.hasPassed(beginWithin, w.confirmed)
		if !isDead && !cannotBegin {
			t.Fatalf("seed %d: the verdict comes at %v for %+v, which began at %v and was killed at %v", seed, w.now, w.stored, w.begun, w.killed)
		}
	}
}
