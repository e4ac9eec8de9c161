package discovery

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/finding/findingtest"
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

// newBench returns a core that has warmed up and knows the given number of other registrars.
func newBench(t *testing.T, others int) *bench {
	s, err := newSubjects("")
	if err != nil {
		t.Fatal(err)
	}
	b := &bench{T: t, core: newCore(epoch, testUUID('r', 0), "r", s, benchBeat), now: epoch}
	for i := range others {
		b.view.alive = append(b.view.alive, otherRegistrar(byte(i+1)))
	}
	b.pass(warmUpTime)
	b.take()
	return b
}

func otherRegistrar(n byte) Member {
	return Member{Name: "r", ID: testUUID('r', n), Addr: testUUID('r', n).String()}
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

// heartbeat delivers a heartbeat of a, and returns its instance.
func (b *bench) heartbeat(a *author) *instance {
	h := a.log.Stamp(a.head)
	b.step(input{message: &message{Kind: kindUpdate, Update: &update{Head: h}}, subject: b.subjects.Log(h.Node.UUID.String())})
	return b.instances[h.Node.UUID]
}

// beats lets d pass, while the instances send their heartbeats on time.
func (b *bench) beats(d time.Duration, instances ...*author) {
	for ; d > 0; d -= benchBeat {
		b.pass(min(d, benchBeat))
		for _, a := range instances {
			b.heartbeat(a)
		}
	}
}

// reportFailure delivers evidence against a, which starts a probe.
func (b *bench) reportFailure(a *author) {
	b.step(input{message: &message{Kind: kindEvidence, Node: a.head.Node.UUID}})
}

// probed returns the probes that the core has requested, and discards all other outputs.
func (b *bench) probed() []probe {
	var probes []probe
	for _, o := range b.take() {
		if o.action == actProbe {
			probes = append(probes, o.probe)
		}
	}
	return probes
}

// failProbe delivers the result of a probe that a did not answer.
func (b *bench) failProbe(a *author, dead bool, seenBy string) {
	b.step(input{probeResult: &probeResult{probe: probe{node: a.head.Node}, dead: dead, seenBy: seenBy, reason: "no responders"}})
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

// vote delivers another registrar's vote on a in the last poll.
func (b *bench) vote(member byte, a *author, state uint8) {
	b.step(input{via: testUUID('r', member).String(), message: &message{
		Kind: kindVote, Node: a.head.Node.UUID, Round: b.rounds, State: state,
	}})
}

func (b *bench) asked() []string {
	var members []string
	for _, o := range b.take() {
		if o.action == actSend && o.messages[0].Kind == kindVoteRequest {
			members = append(members, o.to)
		}
	}
	return members
}

func TestCore_missedHeartbeatsStartAProbe(t *testing.T) {
	b, a := newBench(t, 0), newAuthor(1)
	o := b.heartbeat(a)
	b.pass(missedBeats * benchBeat)
	b.wantProbes("after three beats", 0)
	b.pass(1)
	b.wantProbes("a moment later", 1)
	b.pass(1)
	b.wantProbes("while one is under way", 0)
	b.failProbe(a, false, "")
	b.wantState("after trouble of our own", a, StateUp)
	b.pass(inconclusiveRetry)
	b.wantProbes("after trouble of our own", 1)
	b.now = b.now.Add(1)
	b.heartbeat(a)
	b.failProbe(a, true, "")
	b.wantState("with a sign of life during the probe", a, StateUp)
	if o.isSuspect() || o.probing {
		t.Error("the probe left something")
	}
}

func TestCore_aloneTheSecondRoundEvicts(t *testing.T) {
	for _, others := range []int{0, 1} {
		b, a := newBench(t, others), newAuthor(1)
		b.heartbeat(a)
		b.reportFailure(a)
		b.wantProbes("with evidence", 1)
		b.failProbe(a, true, "")
		b.wantState("after one round", a, StateSuspect)
		b.pass(secondRoundDelay - 1)
		b.wantProbes("too early", 0)
		b.pass(1)
		b.wantProbes("in time", 1)
		b.failProbe(a, true, "")
		b.wantState("after two rounds", a, StateEvicted)
		b.pass(time.Minute)
		b.wantProbes("of the dead", 0)
	}
}

func TestCore_silentInstanceThatIsSeenGetsALease(t *testing.T) {
	b, a := newBench(t, 0), newAuthor(1)
	b.heartbeat(a)
	b.reportFailure(a)
	b.probed()
	start := b.now
	var at []time.Duration
	b.failProbe(a, true, sourceBrokers)
	for b.now.Sub(start) < nodeLease {
		b.wantState("during the lease", a, StateSuspect)
		b.pass(100 * time.Millisecond)
		if len(b.probed()) > 0 {
			at = append(at, b.now.Sub(start))
			b.failProbe(a, true, sourceBrokers)
		}
	}
	for b.pass(time.Second); len(b.probed()) == 0; b.pass(time.Second) {
	}
	b.failProbe(a, true, sourceBrokers)
	b.wantState("after the lease", a, StateEvicted)
	if want := []time.Duration{500, 1500, 3500, 7500}; !slices.EqualFunc(at, want, func(g, w time.Duration) bool { return g == w*time.Millisecond }) {
		t.Errorf("probed after %v, want %v ms", at, want)
	}
}

func TestCore_evictsWithConfirmationOnly(t *testing.T) {
	cases := []struct {
		name  string
		votes []uint8 // of the two voters; a missing vote is never sent
		want  State
	}{
		{"both agree", []uint8{voteDead, voteDead}, StateEvicted},
		{"one agrees, one abstains", []uint8{voteDead, voteAbstain}, StateEvicted},
		{"one agrees, one is silent", []uint8{voteDead}, StateEvicted},
		{"both abstain", []uint8{voteAbstain, voteAbstain}, StateSuspect},
		{"no registrar answers", nil, StateSuspect},
		{"one votes alive", []uint8{voteDead, voteAlive}, StateSuspect},
	}
	for _, c := range cases {
		b, a := newBench(t, 3), newAuthor(1)
		b.heartbeat(a)
		b.reportFailure(a)
		b.probed()
		b.failProbe(a, true, "")
		b.wantState(c.name, a, StateSuspect)
		if asked := b.asked(); len(asked) > 0 {
			t.Fatalf("%s: %q are asked after one round", c.name, asked)
		}
		b.pass(secondRoundDelay)
		b.wantProbes(c.name, 1)
		b.failProbe(a, true, "")
		asked := b.asked()
		if len(asked) != maxVoters {
			t.Fatalf("%q are asked, want %d", asked, maxVoters)
		}
		for i, state := range c.votes {
			b.vote(byte(slices.IndexFunc(b.view.alive, func(m Member) bool { return m.ID.String() == asked[i] })+1), a, state)
		}
		b.vote(9, a, voteDead) // This registrar was not asked.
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
		b.heartbeat(a)
		b.reportFailure(a)
		b.probed()
		b.pass(0)
		blind(b)
		if want != "stopped" {
			b.pass(0)
		}
		b.failProbe(a, true, "")
		b.wantState(want, a, StateUp)
		if got := b.degraded(b.now).Text; !strings.HasPrefix(got, want) {
			t.Errorf("degraded %q, want %s", got, want)
		}
		why := b.degraded(b.now)
		findingtest.Check(t, why.Errorf("%s", why.Text))
		b.take()
		b.step(input{via: testUUID('r', 1).String(), message: &message{Kind: kindVoteRequest, Node: a.head.Node.UUID, Round: 7}})
		if out := b.take(); len(out) != 1 || out[0].messages[0].State != voteAbstain {
			t.Errorf("%s: asked for a vote it does %+v, want that it cannot tell", want, out)
		}
	}
}

// authors returns n instances whose heartbeats b has received.
func (b *bench) authors(n byte) []*author {
	var all []*author
	for i := range n {
		a := newAuthor(i)
		b.heartbeat(a)
		all = append(all, a)
	}
	return all
}

func TestCore_doesNotProbeInstancesKnownByGossip(t *testing.T) {
	b, a := newBench(t, 1), newAuthor(1)
	via := testUUID('r', 1).String()
	reportSighting := func() {
		b.step(input{via: via, message: &message{Kind: kindState, Heads: []sighting{{Head: a.log.Stamp(a.head)}}}})
	}
	reportSighting()
	b.reportFailure(a)
	b.pass(lastSeenTTL)
	b.wantProbes("seen by another", 0)
	reportSighting()
	b.pass(lastSeenTTL)
	b.wantProbes("seen by another again", 0)
	b.pass(1)
	b.wantProbes("not any more", 1)
}

func TestCore_newerInstanceGetsTheOlderProbed_A44(t *testing.T) {
	b := newBench(t, 0)
	old := newAuthor(1)
	younger := newAuthor(2)
	younger.head.Node.Name = old.head.Node.Name
	b.heartbeat(old)
	b.pass(minProbeInterval)
	b.wantProbes("of one instance", 0)
	b.heartbeat(younger)
	b.pass(0)
	if got := b.probed(); len(got) != 1 || got[0].node != old.head.Node {
		t.Errorf("probes %+v, want the older instance", got)
	}
}

func TestCore_refusesToWriteForOthers_A48(t *testing.T) {
	b := newBench(t, 0)
	a := newAuthor(1)
	forger := newAuthor(2)
	b.heartbeat(a)
	a.write(op{Actor: testUUID('a', 1), Name: "bob"})
	for _, kind := range []messageKind{kindUpdate, kindLeave} {
		b.step(input{message: &message{Kind: kind, Update: &a.deltas[0]}, subject: b.subjects.Log(forger.head.Node.UUID.String())})
	}
	if len(b.find("bob")) > 0 || b.registry.state(b.instances[a.head.Node.UUID]) != StateUp || b.malformed != 2 {
		t.Errorf("another node wrote: %d bobs, %d refused", len(b.find("bob")), b.malformed)
	}
}

func TestRegistrarSet_countsDeadRegistrarsButNotThoseThatLeft(t *testing.T) {
	var r registrarSet
	all := []Member{otherRegistrar(1), otherRegistrar(2), otherRegistrar(3)}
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
	again := Member{Name: "other", ID: testUUID('r', 7), Addr: all[2].Addr}
	r.update(epoch, []Member{all[0], all[1], again})
	check("restarted at its address", 4, 4)
	r.update(epoch, all[:2])
	r.update(epoch, []Member{all[0], all[1], {Name: "other", ID: testUUID('r', 8), Addr: "elsewhere"}})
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

// Evidence against an actor makes the registrar pull a snapshot. If the node keeps writing, the snapshot arrives
// too late to be used. The writes must still be acknowledged.
func TestCore_evidenceAgainstAnActorDelaysNoAck(t *testing.T) {
	b, a := newBench(t, 0), newAuthor(1)
	id := a.head.Node.UUID
	writes := func(u update) (acked bool) {
		b.take()
		b.step(input{message: &message{Kind: kindUpdate, Update: &u}, subject: b.subjects.Log(id.String()), reply: "ack"})
		return slices.ContainsFunc(b.take(), func(o output) bool { return o.action == actPublish && o.to == "ack" })
	}
	a.write(op{Actor: testUUID('a', 1), Name: "bob"})
	if !writes(a.deltas[0]) {
		t.Fatal("a registration is not acknowledged")
	}
	b.step(input{message: &message{Kind: kindEvidence, Node: id, Actor: testUUID('a', 1)}})
	if !slices.ContainsFunc(b.take(), func(o output) bool { return o.action == actPublish && o.messages[0].Kind == kindPull }) {
		t.Error("with evidence against an actor, its node is not asked for a copy")
	}
	a.write(op{Actor: testUUID('a', 1), Gone: &Why{}})
	a.write(op{Actor: testUUID('a', 2), Name: "eve"})
	first, second := writes(a.deltas[1]), writes(a.deltas[2])
	b.step(input{message: &message{Kind: kindUpdate, Update: &a.snapshots[1][0]}, subject: b.inboxPrefix + id.String(), reply: "ack"})
	b.pass(pullEvery)
	b.heartbeat(a)
	if !first || !second || b.instances[id].isBehind() {
		t.Errorf("acknowledged %t and %t, behind %t, want that the copy is whole", first, second, b.instances[id].isBehind())
	}
}

// A voter that still sees a silent instance votes that it is alive, until the lease has expired.
func TestCore_votesAliveForAnInstanceThatIsSeen(t *testing.T) {
	b, a := newBench(t, 2), newAuthor(1)
	b.heartbeat(a)
	for _, leased := range []bool{false, true} {
		b.take()
		b.step(input{via: testUUID('r', 1).String(), message: &message{Kind: kindVoteRequest, Node: a.head.Node.UUID, Round: 7, Has: leased}})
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

// A registrar's inbox accepts only snapshots of the sender's own log. Above all, it accepts no leave, which could
// not be refuted.
func TestCore_A48_inboxIsForSnapshots(t *testing.T) {
	b, a := newBench(t, 0), newAuthor(1)
	a.write(op{Actor: testUUID('a', 1), Name: "bob"})
	snapshot := a.snapshots[1][0]
	inbox := b.inboxPrefix + a.head.Node.UUID.String()
	// The first snapshot comes from another node.
	b.step(input{subject: b.inboxPrefix + testUUID('n', 9).String(), message: &message{Kind: kindUpdate, Update: &snapshot}})
	b.step(input{subject: inbox, message: &message{Kind: kindUpdate, Update: &snapshot}})
	a.write(op{Actor: testUUID('a', 1), Gone: &Why{}})
	b.step(input{subject: inbox, message: &message{Kind: kindUpdate, Update: &a.deltas[1]}})
	b.step(input{subject: inbox, message: &message{Kind: kindLeave, Update: &update{Head: a.head}}})
	if got := len(b.find("bob")); got != 1 || b.malformed != 3 {
		t.Errorf("%d bobs, %d messages refused, want 1 and 3", got, b.malformed)
	}
}

// Every instance that is due gets probed, even if those at the front of the list are due again before its turn.
func TestCore_everyInstanceHasItsTurn(t *testing.T) {
	b := newBench(t, 0)
	authors := make(map[identity.UUID]*author)
	for i := range byte(2 * maxProbes) {
		a := newAuthor(i)
		authors[a.head.Node.UUID] = a
		b.heartbeat(a)
	}
	b.take()
	b.pass(missedBeats * benchBeat)
	seen := make(map[identity.UUID]bool)
	for range 4 {
		b.pass(inconclusiveRetry)
		for _, p := range b.probed() {
			seen[p.node.UUID] = true
			b.failProbe(authors[p.node.UUID], false, "")
		}
	}
	if len(seen) != len(authors) {
		t.Errorf("%d of %d silent instances have been probed", len(seen), len(authors))
	}
}
