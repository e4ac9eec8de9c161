package dispatch

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A trial plays clients and nodes. Any of their requests may be lost, or arrive again at any later time.
type trial struct {
	*world
	random   *rand.Rand
	isCalm   bool
	past     []queue.Request
	accepted []identity.UUID
	byKey    map[journal.Hash]identity.UUID
	decided  map[identity.UUID]string // The state in which each run must end, once it has begun or was canceled.
	working  []journal.Run
}

func (t *trial) oneIn(n int) bool { return !t.isCalm && t.random.IntN(n) == 0 }

// send returns the answer to r, or nil.
func (t *trial) send(r queue.Request) *queue.Answer {
	t.past = append(t.past, r)
	if t.oneIn(10) {
		return nil
	}
	var round []queue.Request
	for t.oneIn(2) {
		round = append(round, t.past[t.random.IntN(len(t.past))])
	}
	if t.oneIn(15) {
		t.fails = beforeWrite + failure(t.random.IntN(2))
	}
	i := t.random.IntN(len(round) + 1)
	a := t.round(slices.Insert(round, i, r)...)[i]
	if t.oneIn(10) {
		return nil
	}
	return a
}

func (t *trial) startOne() {
	r := start(withKey(byte(1+t.random.IntN(60)), 1))
	if t.oneIn(3) {
		inGroup(r)
	}
	if t.oneIn(4) {
		t.withPart(r)
	}
	a := t.send(r)
	if a == nil {
		return
	}
	if first, ok := t.byKey[r.Record.Key]; a.Run == nil || ok && first != a.Run.ID {
		t.Fatalf("the key of run %v gets %+v", first, a)
	}
	t.byKey[r.Record.Key] = a.Run.ID
	t.accepted = append(t.accepted, a.Run.ID)
}

func (t *trial) decide(id identity.UUID, state string) {
	if t.decided[id] != "" {
		t.Fatalf("run %v is to end as %s, and now as %s", id, t.decided[id], state)
	}
	t.decided[id] = state
}

// work asks for runs for an actor, and returns those that have not arrived.
func (t *trial) work(actor identity.ActorID) {
	r := wants(actor, 2)
	r.IsUnsure = true
	a := t.send(r)
	if a == nil {
		return
	}
	for _, given := range a.Assigned {
		if given.Run.Group != "" && slices.ContainsFunc(t.working, func(r journal.Run) bool { return r.Group != "" }) {
			t.Fatalf("run %v begins beside another of its group", given.Run.ID)
		}
		t.decide(given.Run.ID, journal.RunOK)
		t.working = append(t.working, given.Run)
	}
	missing := slices.DeleteFunc(a.Unbegun, func(r queue.Return) bool { return t.decided[r.Run] == journal.RunOK })
	t.send(&queue.Exchange{Node: actor.Node, Returned: missing})
}

func (t *trial) endOne() {
	end := t.ends(t.working[0], journal.RunOK)
	t.working = t.working[1:]
	for t.send(end) == nil {
		t.pass(offerEvery)
	}
}

func (t *trial) act() {
	switch n := t.random.IntN(10); {
	case n < 3:
		t.startOne()
	case n < 6:
		t.work(t.actors[n%2])
	case n == 6 && len(t.working) > 0:
		t.endOne()
	case n == 7 && len(t.working) > 0:
		t.put(t.report(t.working[0], journal.RunRunning))
	case n == 8 && len(t.accepted) > 0:
		id := t.accepted[t.random.IntN(len(t.accepted))]
		if a := t.send(cancels(id)); a != nil && a.Count == 1 {
			t.decide(id, journal.RunCanceled)
		}
	default:
		t.pass(maintainEvery)
	}
}

// finish lets the nodes work without faults, and checks that nothing is left.
func (t *trial) finish() {
	t.isCalm = true
	t.pass(lostPause)
	for i := range 100 {
		t.work(t.actors[i%2])
		for len(t.working) > 0 {
			t.endOne()
		}
	}
	for id, state := range t.decided {
		t.is(state, id)
	}
	for _, id := range t.accepted {
		if t.decided[id] == "" {
			t.is(journal.RunCanceled, id)
		}
	}
	if s := t.status(); s.Bytes != 0 || !s.Queues[0].IsIdle() {
		t.Errorf("the queue is %+v, want it empty", s)
	}
	t.pass(2 * keepLoose)
	t.hasParts(0)
}

func TestDispatcher_Q1_Q2_Q3_Q8_Q9_eachRunBeginsOnceOrIsCanceled(t *testing.T) {
	t.Parallel()
	for seed := range 20 {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.join("a", "job")
				w.join("b", "job")
				one := &trial{
					world: w, random: rand.New(rand.NewPCG(uint64(seed), 0)),
					byKey: make(map[journal.Hash]identity.UUID), decided: make(map[identity.UUID]string),
				}
				for range 200 {
					one.act()
				}
				one.finish()
			})
		})
	}
}
