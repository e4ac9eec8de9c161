package server

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/discovery/internal/wire"
	"github.com/tandem-actors/tandem/identity"
)

// A bench steps one core by hand.
type bench struct {
	*testing.T
	*core
	now  time.Time
	view tickInfo
	out  []output // since the last take
}

const benchBeat = time.Second

// newBench returns a core that is warm and knows that many other registrars.
func newBench(t *testing.T, others int) *bench {
	s, err := wire.NewSubjects("")
	if err != nil {
		t.Fatal(err)
	}
	b := &bench{T: t, core: newCore(epoch, testUUID('r', 0), "r", s, benchBeat), now: epoch}
	for i := range others {
		b.view.alive = append(b.view.alive, otherRegistrarOf(byte(i+1)))
	}
	b.pass(warmUpTime)
	b.take()
	return b
}

func otherRegistrarOf(n byte) wire.Member {
	return wire.Member{Name: "r", ID: testUUID('r', n), Addr: testUUID('r', n).String()}
}

func (b *bench) step(in input) {
	b.out = append(b.out, b.Step(b.now, in)...)
}

// pass lets time go by, with a tick at the end of it.
func (b *bench) pass(d time.Duration) {
	b.now = b.now.Add(d)
	b.step(input{tick: &b.view})
}

func (b *bench) take() []output {
	out := b.out
	b.out = nil
	return out
}

// hears has the instance of a say that it lives.
func (b *bench) hears(a *author) *instance {
	h := a.log.Stamp(a.head)
	b.step(input{Message: &wire.Message{Kind: wire.KindUpdate, Update: &wire.Update{Head: h}}, subject: b.subjects.Log(h.Node.UUID.String())})
	return b.instances[h.Node.UUID]
}

// beats lets time go by, in which these runs send their heartbeats on time.
func (b *bench) beats(d time.Duration, instances ...*author) {
	for ; d > 0; d -= benchBeat {
		b.pass(min(d, benchBeat))
		for _, a := range instances {
			b.hears(a)
		}
	}
}

// reportsFailure gives evidence against a, which begins a probe.
func (b *bench) reportsFailure(a *author) {
	b.step(input{Message: &wire.Message{Kind: wire.KindEvidence, Node: a.head.Node.UUID}})
}

// probed returns what probes are asked for, and forgets the rest.
func (b *bench) probed() []probe {
	var probes []probe
	for _, o := range b.take() {
		if o.action == actProbe {
			probes = append(probes, o.probe)
		}
	}
	return probes
}

func (b *bench) finds(a *author, dead bool, there string) {
	b.step(input{probeResult: &probeResult{probe: probe{node: a.head.Node}, dead: dead, seenBy: there, reason: "nobody listens"}})
}

func (b *bench) wantState(when string, a *author, want State) {
	b.Helper()
	if got := b.registry.state(b.instances[a.head.Node.UUID]); got != want {
		b.Errorf("%s: %s, want %s", when, got, want)
	}
}

func (b *bench) wantProbes(when string, want int) {
	b.Helper()
	if got := len(b.probed()); got != want {
		b.Fatalf("%s: %d probes, want %d", when, got, want)
	}
}

// says is another registrar's vote on a, in answer to the last question.
func (b *bench) says(member byte, a *author, state uint8) {
	b.step(input{via: testUUID('r', member).String(), Message: &wire.Message{
		Kind: wire.KindVote, Node: a.head.Node.UUID, Round: b.rounds, State: state,
	}})
}

func (b *bench) asked() []string {
	var members []string
	for _, o := range b.take() {
		if o.action == actSend && o.messages[0].Kind == wire.KindVoteRequest {
			members = append(members, o.to)
		}
	}
	return members
}

func TestCore_silenceCallsForAProbe(t *testing.T) {
	b, a := newBench(t, 0), newAuthor(1)
	o := b.hears(a)
	b.pass(missedBeats * benchBeat)
	b.wantProbes("after three beats", 0)
	b.pass(1)
	b.wantProbes("a moment later", 1)
	b.pass(1)
	b.wantProbes("while one is under way", 0)
	b.finds(a, false, "")
	b.wantState("after trouble of our own", a, StateUp)
	b.pass(inconclusiveRetry)
	b.wantProbes("after trouble of our own", 1)
	b.now = b.now.Add(1)
	b.hears(a)
	b.finds(a, true, "")
	b.wantState("with a sign of life during the probe", a, StateUp)
	if o.isSuspect() || o.probing {
		t.Error("the probe left something")
	}
}

func TestCore_aloneTheSecondRoundEvicts(t *testing.T) {
	for _, others := range []int{0, 1} {
		b, a := newBench(t, others), newAuthor(1)
		b.hears(a)
		b.reportsFailure(a)
		b.wantProbes("with evidence", 1)
		b.finds(a, true, "")
		b.wantState("after one round", a, StateSuspect)
		b.pass(secondRoundDelay - 1)
		b.wantProbes("too early", 0)
		b.pass(1)
		b.wantProbes("in time", 1)
		b.finds(a, true, "")
		b.wantState("after two rounds", a, StateEvicted)
		b.pass(time.Minute)
		b.wantProbes("of the dead", 0)
	}
}

func TestCore_whoIsThereAndDoesNotAnswerHasTenSeconds(t *testing.T) {
	b, a := newBench(t, 0), newAuthor(1)
	b.hears(a)
	b.reportsFailure(a)
	b.probed()
	start := b.now
	var at []time.Duration
	b.finds(a, true, "the fabric")
	for b.now.Sub(start) < wire.Lease {
		b.wantState("during the lease", a, StateSuspect)
		if b.pass(100 * time.Millisecond); len(b.probed()) > 0 {
			at = append(at, b.now.Sub(start))
			b.finds(a, true, "the fabric")
		}
	}
	for b.pass(time.Second); len(b.probed()) == 0; b.pass(time.Second) {
	}
	b.finds(a, true, "the fabric")
	b.wantState("after the lease", a, StateEvicted)
	if want := []time.Duration{500, 1500, 3500, 7500}; !slices.EqualFunc(at, want, func(g, w time.Duration) bool { return g == w*time.Millisecond }) {
		t.Errorf("probed after %v, want %v ms", at, want)
	}
}

func TestCore_evictsWithConfirmationOnly(t *testing.T) {
	cases := []struct {
		name  string
		votes []uint8 // of the two that are asked; what is missing is not answered
		want  State
	}{
		{"both agree", []uint8{voteDead, voteDead}, StateEvicted},
		{"one agrees, one cannot tell", []uint8{voteDead, voteAbstain}, StateEvicted},
		{"one agrees, one is silent", []uint8{voteDead}, StateEvicted},
		{"nobody can tell", []uint8{voteAbstain, voteAbstain}, StateSuspect},
		{"nobody answers", nil, StateSuspect},
		{"one saw life", []uint8{voteDead, voteAlive}, StateSuspect},
	}
	for _, c := range cases {
		b, a := newBench(t, 3), newAuthor(1)
		b.hears(a)
		b.reportsFailure(a)
		b.probed()
		b.finds(a, true, "")
		b.wantState(c.name, a, StateSuspect)
		if asked := b.asked(); len(asked) > 0 {
			t.Fatalf("%s: %q are asked after one round", c.name, asked)
		}
		b.pass(secondRoundDelay)
		b.wantProbes(c.name, 1)
		b.finds(a, true, "")
		asked := b.asked()
		if len(asked) != maxVoters {
			t.Fatalf("%q are asked, want %d", asked, maxVoters)
		}
		for i, state := range c.votes {
			b.says(byte(slices.IndexFunc(b.view.alive, func(m wire.Member) bool { return m.ID.String() == asked[i] })+1), a, state)
		}
		b.says(9, a, voteDead) // A stranger.
		if len(c.votes) < maxVoters {
			b.wantState(c.name+", before the deadline", a, StateSuspect)
		}
		b.pass(pollTimeout)
		b.wantState(c.name, a, c.want)
	}
}

func TestCore_evictionsAreBlockedWhileItsViewMayBeWrong_I6(t *testing.T) {
	cases := map[string]func(b *bench){
		"bus down":   func(b *bench) { b.view.busError = "no connection" },
		"isolated":   func(b *bench) { b.view.alive = nil },
		"overloaded": func(b *bench) { b.view.health = maxHealth },
		"draining":   func(b *bench) { b.step(input{command: &command{}}) },
		"starting":   func(b *bench) { b.warmUp(b.now) },
		"stopped":    func(b *bench) { b.now = b.now.Add(benchBeat + 1) },
	}
	for want, blind := range cases {
		b, a := newBench(t, 2), newAuthor(1)
		b.hears(a)
		b.reportsFailure(a)
		b.probed()
		b.pass(0)
		blind(b)
		if want != "stopped" {
			b.pass(0)
		}
		b.finds(a, true, "")
		b.wantState(want, a, StateUp)
		if got := b.degraded(b.now); !strings.HasPrefix(got, want) {
			t.Errorf("degraded %q, want %s", got, want)
		}
		b.take()
		b.step(input{via: testUUID('r', 1).String(), Message: &wire.Message{Kind: wire.KindVoteRequest, Node: a.head.Node.UUID, Round: 7}})
		if out := b.take(); len(out) != 1 || out[0].messages[0].State != voteAbstain {
			t.Errorf("%s: asked for a vote it does %+v, want that it cannot tell", want, out)
		}
	}
}

// authors returns n runs that b hears.
func (b *bench) authors(n byte) []*author {
	var all []*author
	for i := range n {
		a := newAuthor(i)
		b.hears(a)
		all = append(all, a)
	}
	return all
}

func TestCore_leavesToOthersWhatItDoesNotHear(t *testing.T) {
	b, a := newBench(t, 1), newAuthor(1)
	via := testUUID('r', 1).String()
	reportsSighting := func() {
		b.step(input{via: via, Message: &wire.Message{Kind: wire.KindState, Heads: []wire.Sighting{{Head: a.log.Stamp(a.head)}}}})
	}
	reportsSighting()
	b.reportsFailure(a)
	b.pass(lastSeenTTL)
	b.wantProbes("seen by another", 0)
	reportsSighting()
	b.pass(lastSeenTTL)
	b.wantProbes("seen by another again", 0)
	b.pass(1)
	b.wantProbes("not any more", 1)
}

func TestCore_newerInstanceGetsTheOlderProbed_A44(t *testing.T) {
	b, old, younger := newBench(t, 0), newAuthor(1), newAuthor(2)
	younger.head.Node.Name = old.head.Node.Name
	b.hears(old)
	b.pass(minProbeInterval)
	b.wantProbes("of one run", 0)
	b.hears(younger)
	b.pass(0)
	if got := b.probed(); len(got) != 1 || got[0].node != old.head.Node {
		t.Errorf("probes %+v, want the older run", got)
	}
}

func TestCore_refusesToWriteForOthers_A48(t *testing.T) {
	b, a, thief := newBench(t, 0), newAuthor(1), newAuthor(2)
	b.hears(a)
	a.write(wire.Op{Actor: testUUID('a', 1), Name: "bob"})
	for _, kind := range []wire.Kind{wire.KindUpdate, wire.KindLeave} {
		b.step(input{Message: &wire.Message{Kind: kind, Update: &a.deltas[0]}, subject: b.subjects.Log(thief.head.Node.UUID.String())})
	}
	if len(b.find("bob")) > 0 || b.registry.state(b.instances[a.head.Node.UUID]) != StateUp || b.malformed != 2 {
		t.Errorf("another node wrote: %d bobs, %d refused", len(b.find("bob")), b.malformed)
	}
}

func TestRegistrarSet_countsWhoIsGoneButNotWhoLeft(t *testing.T) {
	var r registrarSet
	all := []wire.Member{otherRegistrarOf(1), otherRegistrarOf(2), otherRegistrarOf(3)}
	check := func(when string, known, alive int) {
		t.Helper()
		if k, a := r.count(); k != known || a != alive {
			t.Errorf("%s: %d of %d, want %d of %d", when, a, k, alive, known)
		}
	}
	check("alone", 1, 1)
	r.update(epoch, all)
	check("all there", 4, 4)
	r.update(epoch, all[:2])
	check("one dead", 4, 3)
	again := wire.Member{Name: "other", ID: testUUID('r', 7), Addr: all[2].Addr}
	r.update(epoch, []wire.Member{all[0], all[1], again})
	check("restarted at its address", 4, 4)
	r.update(epoch, all[:2])
	r.update(epoch, []wire.Member{all[0], all[1], {Name: "other", ID: testUUID('r', 8), Addr: "elsewhere"}})
	check("restarted elsewhere", 4, 4)
	r.leave(testUUID('r', 8))
	r.update(epoch, all[:2])
	check("one left", 3, 3)
	r.leave(all[1].ID)
	r.update(epoch, all[:2])
	check("one leaves", 2, 2)
	r.update(epoch, nil)
	check("the other died", 2, 1)
	r.update(epoch.Add(deadRegistrarTTL+1), nil)
	check("long ago", 1, 1)
}

// Evidence against an actor has its node asked for a copy. The node may write on
// meanwhile, so that the copy comes too late to be taken: what was written is
// acknowledged all the same.
func TestCore_evidenceAgainstAnActorHoldsUpNoAck(t *testing.T) {
	b, a := newBench(t, 0), newAuthor(1)
	id := a.head.Node.UUID
	writes := func(u wire.Update) (acked bool) {
		b.take()
		b.step(input{Message: &wire.Message{Kind: wire.KindUpdate, Update: &u}, subject: b.subjects.Log(id.String()), reply: "ack"})
		return slices.ContainsFunc(b.take(), func(o output) bool { return o.action == actPublish && o.to == "ack" })
	}
	a.write(wire.Op{Actor: testUUID('a', 1), Name: "bob"})
	if !writes(a.deltas[0]) {
		t.Fatal("a registration is not acknowledged")
	}
	b.step(input{Message: &wire.Message{Kind: wire.KindEvidence, Node: id, Actor: testUUID('a', 1)}})
	if !slices.ContainsFunc(b.take(), func(o output) bool { return o.action == actPublish && o.messages[0].Kind == wire.KindPull }) {
		t.Error("with evidence against an actor, its node is not asked for a copy")
	}
	a.write(wire.Op{Actor: testUUID('a', 1), Gone: &wire.Why{}})
	a.write(wire.Op{Actor: testUUID('a', 2), Name: "eve"})
	first, second := writes(a.deltas[1]), writes(a.deltas[2])
	b.step(input{Message: &wire.Message{Kind: wire.KindUpdate, Update: &a.copies[1][0]}, subject: b.inboxPrefix + id.String(), reply: "ack"})
	b.pass(pullEvery)
	if b.hears(a); !first || !second || b.instances[id].isBehind() {
		t.Errorf("acknowledged %t and %t, behind %t, want that the copy is whole", first, second, b.instances[id].isBehind())
	}
}

// A registrar that is asked for its vote, and sees an instance which does not answer,
// does not agree that it is dead, unless the time that such an instance has is over.
func TestCore_whoSeesAnInstanceDoesNotAgree(t *testing.T) {
	b, a := newBench(t, 2), newAuthor(1)
	b.hears(a)
	for _, leased := range []bool{false, true} {
		b.take()
		b.step(input{via: testUUID('r', 1).String(), Message: &wire.Message{Kind: wire.KindVoteRequest, Node: a.head.Node.UUID, Round: 7, Has: leased}})
		probes := b.probed()
		if len(probes) != 1 {
			t.Fatalf("%d probes, want 1", len(probes))
		}
		b.step(input{probeResult: &probeResult{probe: probes[0], dead: true, seenBy: "the membership"}})
		want := uint8(voteAlive)
		if leased {
			want = voteDead
		}
		for _, o := range b.take() {
			if o.action == actSend && o.messages[0].State != want {
				t.Errorf("leased %t: vote %d, want %d", leased, o.messages[0].State, want)
			}
		}
	}
}

// where a node's answers to pulls come, nothing else is taken: no copy of
// another's log, no operation, and above all no leave, which nothing refutes.
func TestCore_A48_inboxIsForSnapshots(t *testing.T) {
	b, a := newBench(t, 0), newAuthor(1)
	a.write(wire.Op{Actor: testUUID('a', 1), Name: "bob"})
	snapshot := a.copies[1][0]
	inbox := b.inboxPrefix + a.head.Node.UUID.String()
	b.step(input{subject: b.inboxPrefix + testUUID('n', 9).String(), Message: &wire.Message{Kind: wire.KindUpdate, Update: &snapshot}}) // By somebody else.
	b.step(input{subject: inbox, Message: &wire.Message{Kind: wire.KindUpdate, Update: &snapshot}})
	a.write(wire.Op{Actor: testUUID('a', 1), Gone: &wire.Why{}})
	b.step(input{subject: inbox, Message: &wire.Message{Kind: wire.KindUpdate, Update: &a.deltas[1]}})
	b.step(input{subject: inbox, Message: &wire.Message{Kind: wire.KindLeave, Update: &wire.Update{Head: a.head}}})
	if got := len(b.find("bob")); got != 1 || b.malformed != 3 {
		t.Errorf("%d bobs, %d messages refused, want 1 and 3", got, b.malformed)
	}
}

// However many instances are due, each has its turn: those at the head of the list are
// due again before all of it has been probed.
func TestCore_everyInstanceHasItsTurn(t *testing.T) {
	b := newBench(t, 0)
	authors := make(map[identity.UUID]*author)
	for i := range byte(2 * maxProbes) {
		a := newAuthor(i)
		authors[a.head.Node.UUID] = a
		b.hears(a)
	}
	b.take()
	b.pass(missedBeats * benchBeat)
	seen := make(map[identity.UUID]bool)
	for range 4 {
		b.pass(inconclusiveRetry)
		for _, p := range b.probed() {
			seen[p.node.UUID] = true
			b.finds(authors[p.node.UUID], false, "")
		}
	}
	if len(seen) != len(authors) {
		t.Errorf("%d of %d silent runs have been probed", len(seen), len(authors))
	}
}
