package discovery

import (
	"testing"
	"time"
)

// takeTurn delivers a paced heartbeat of a, which announces the next in that many beats.
func (b *bench) takeTurn(a *author, next uint8) *instance {
	id := a.head.Node.UUID
	m := &message{Kind: kindUpdate, Update: &update{Head: a.head}, Pace: &pace{Stride: maxStride, Cycle: 3 * maxStride, Next: next}}
	b.step(input{message: m, subject: b.subjects.Inbox(b.id, id.String())})
	return b.instances[id]
}

func TestCore_silenceCountsFromTheAnnouncedTurn(t *testing.T) {
	t.Parallel()
	b, a := newBench(t, 0), newAuthor(1)
	b.takeTurn(a, 12)
	b.pass(12 * benchBeat)
	inst := b.takeTurn(a, 12)
	if inst.wasLate(b.now) {
		t.Error("a turn on time counts as late")
	}
	b.pass(5 * benchBeat)
	b.recordAlive(b.now, inst) // Other messages do not move the turn.
	b.pass(9 * benchBeat)
	b.wantProbes("two beats after the turn", 0)
	b.pass(1)
	b.wantProbes("a moment later", 1)
}

func TestCore_anotherRegistrarsSuspicionOnlyStartsAProbe(t *testing.T) {
	t.Parallel()
	b, a := newBench(t, 2), newAuthor(1)
	inst := b.takeTurn(a, 12)
	b.pass(5 * benchBeat)
	b.step(input{via: testUUID('r', 1).String(), message: &message{Kind: kindSuspects, Heads: []sighting{{a.head, time.Minute}}}})
	b.wantProbes("after the report", 1)
	b.wantState("after the report", a, StateUp)
	b.step(input{probeResult: &probeResult{probe: probe{node: a.head.Node}, answer: &update{Head: a.head}}})
	if inst.wasLate(b.now) || !inst.reportedSilent.IsZero() {
		t.Error("the report still counts after the node has answered")
	}
}

func TestCore_strideFollowsTheSizeOfTheCluster(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		live          int
		age           time.Duration
		peer          *message // the state of the other registrar
		current, want uint8
	}{
		"small":              {127, countTime, &message{Has: true}, 0, 0},
		"large":              {128, countTime, &message{Has: true}, 0, 1},
		"very large":         {40_000, countTime, &message{Has: true}, 1, 4},
		"slightly smaller":   {500, countTime, &message{Has: true}, 4, 4},
		"small again":        {63, countTime, &message{Has: true}, 4, 0},
		"just restarted":     {1, 0, nil, 4, 4},
		"an unknown release": {1000, countTime, nil, 0, 0},
		"one without turns":  {1000, 0, &message{}, 4, 0},
	} {
		b := newBench(t, 1)
		b.hasAdvisories = true
		if tt.peer != nil {
			tt.peer.Kind = kindState
			b.step(input{via: testUUID('r', 1).String(), message: tt.peer})
		}
		b.pass(tt.age)
		b.live = tt.live
		if got := b.strideFor(b.now, tt.current); got != tt.want {
			t.Errorf("%s: the stride is %d, want %d", name, got, tt.want)
		}
	}
}

func TestCore_givesNoNegativeAnswerWhilePacedNodesAppear(t *testing.T) {
	t.Parallel()
	b := newBench(t, 0)
	for _, want := range []bool{true, false} {
		b.pass(12 * benchBeat)
		b.takeTurn(newAuthor(1), 12)
		if got := b.isUnsettled(b.now, "bob"); got != want {
			t.Errorf("isUnsettled = %t, want true only after the first heartbeat", got)
		}
	}
}

// Rule 23.
func TestCore_pacedNodesOfALostBrokerGetMoreTimeWhileOthersReturn(t *testing.T) {
	t.Parallel()
	b := newBench(t, 0)
	begun, inst := b.now, b.takeTurn(newAuthor(0), 1)
	for n := range byte(5) {
		b.takeTurn(newAuthor(n), 1)
	}
	b.pass(4 * benchBeat)
	for n := range byte(5) {
		b.failProbe(newAuthor(n), true, "")
	}
	for i, want := range []time.Duration{nodeLease - pollTimeout, 13 * time.Second, 17 * time.Second, gracePeriod} {
		b.takeTurn(newAuthor(byte(i+1)), 12).lastLate = time.Time{} // Among five nodes, rule 16 would apply.
		if got := b.graceEnd(b.now, inst).Sub(begun); got != want {
			t.Errorf("after %d returns, the grace period is %v, want %v", i+1, got, want)
		}
		b.pass(4 * time.Second)
	}
}

// Rule 23.
func TestCore_whoMayHaveLostItsBroker(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		firstPaced byte // The node under test is number 0 of five.
		result     probeResult
		want       bool
	}{
		"unpaced among paced nodes":       {1, probeResult{noResponders: true}, true},
		"no node is paced":                {5, probeResult{noResponders: true}, false},
		"in the ring, its broker killed":  {0, probeResult{noResponders: true, seenBy: "the membership"}, true},
		"in the ring, its broker cut off": {0, probeResult{seenBy: "the membership"}, true},
		"frozen":                          {0, probeResult{seenBy: sourceBrokers}, false},
	} {
		b := newBench(t, 0)
		inst := b.heartbeat(newAuthor(0))
		for n := range byte(5) {
			b.heartbeat(newAuthor(n))
			if n >= tt.firstPaced {
				b.takeTurn(newAuthor(n), 1)
			}
		}
		b.pass(4 * benchBeat)
		tt.result.node, tt.result.dead = inst.head.Node, true
		b.step(input{probeResult: &tt.result})
		b.pass(12 * time.Second)
		b.restoredAt = b.now
		if got := b.inGracePeriod(b.now, inst); got != tt.want {
			t.Errorf("%s: while others return, inGracePeriod = %t, want %t", name, got, tt.want)
		}
	}
}

// Rule 22.
func TestCore_vetoesTheEarlyEvictionOfAPausedNode(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		own          probeResult // of the voter's earlier probe
		silence      time.Duration
		leaseExpired bool
		want         uint8
	}{
		"paused":               {probeResult{dead: true}, 5 * time.Second, false, voteAlive},
		"paused for too long":  {probeResult{dead: true}, nodeLease - pollTimeout, false, voteDead},
		"the asker has waited": {probeResult{dead: true}, 5 * time.Second, true, voteDead},
		"killed":               {probeResult{dead: true, noResponders: true}, 5 * time.Second, false, voteDead},
		"not yet suspect":      {probeResult{}, 5 * time.Second, false, voteDead},
	} {
		b, a := newBench(t, 2), newAuthor(1)
		b.takeTurn(a, 1)
		b.pass(4 * benchBeat)
		tt.own.node = a.head.Node
		b.step(input{probeResult: &tt.own})
		b.pass(tt.silence - 4*benchBeat)
		b.take()
		p := probe{node: a.head.Node, asker: testUUID('r', 1).String(), leaseExpired: tt.leaseExpired}
		b.step(input{probeResult: &probeResult{probe: p, dead: true, noResponders: true}})
		if got := b.take()[0].messages[0].State; got != tt.want {
			t.Errorf("%s: the vote is %d, want %d", name, got, tt.want)
		}
	}
}

// Rule 22. With two registrars, there is no vote.
func TestCore_keepsAPausedNodeThatIsDroppedDuringAProbe(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		reportedSilence, refusedAfter time.Duration
		want                          State
	}{
		"paused":                             {4 * benchBeat, probeWait, StateSuspect},
		"killed without a report":            {4 * benchBeat, 0, StateEvicted},
		"killed, which a broker learns late": {0, probeWait, StateEvicted},
	} {
		b, a := newBench(t, 1), newAuthor(1)
		b.takeTurn(a, 8)
		b.pass(4 * benchBeat)
		b.handleSuspects(b.now, []sighting{{a.head, tt.reportedSilence}})
		for _, d := range []time.Duration{tt.refusedAfter, secondRoundDelay} {
			b.pass(d)
			b.step(input{probeResult: &probeResult{probe: probe{node: a.head.Node}, dead: true, noResponders: true}})
		}
		b.wantState(name, a, tt.want)
	}
}

func TestCore_anotherRegistrarsSuspicionTellsAPauseFromACrash(t *testing.T) {
	t.Parallel()
	b, a := newBench(t, 2), newAuthor(1)
	inst := b.takeTurn(a, 12)
	b.pass(7 * benchBeat)
	b.handleSuspects(b.now, []sighting{{a.head, 4 * benchBeat}})
	if !b.mayHaveStalled(inst, b.now) {
		t.Error("an eviction before this registrar's turn counts as a crash")
	}
}

func TestCore_repeatsItsRollCallForUnknownPacedNodes(t *testing.T) {
	t.Parallel()
	b := newBench(t, 0)
	begun := b.now
	for n := range byte(2) {
		h := newAuthor(n).head
		m := &message{Kind: kindUpdate, Update: &update{Head: h}, Pace: &pace{Stride: 1, Cycle: 1}}
		b.step(input{message: m, subject: b.subjects.Log(h.Node.UUID.String())})
		b.pass(benchBeat)
	}
	if !b.lastRollCall.Equal(begun) {
		t.Errorf("the last roll call was at %v, want only one at %v", b.lastRollCall, begun)
	}
}

func TestCore_pullsLessOftenWhileManyReplicasAreBehind(t *testing.T) {
	t.Parallel()
	b := newBench(t, 1)
	announce := func(via string, seq uint64) {
		for n := range byte(largeCluster) {
			h := newAuthor(n).head
			h.Seq = seq
			b.step(input{via: via, message: &message{Kind: kindUpdate, Update: &update{Head: h}}, subject: b.subjects.Log(h.Node.UUID.String())})
		}
	}
	wantPulls := func(when string, want int) {
		got := 0
		for _, o := range b.take() {
			if len(o.messages) > 0 && o.messages[0].Kind == kindPull {
				got++
			}
		}
		if got != want {
			t.Errorf("%s: %d pulls, want %d", when, got, want)
		}
	}
	announce("", 0)
	announce(testUUID('r', 1).String(), 1)
	wantPulls("when gossip is ahead of the nodes", 0)
	announce("", 1)
	wantPulls("when the nodes show a gap", largeCluster)
	b.pass(4 * pullEvery)
	wantPulls("while the snapshots may be late", 0)
	b.pass(nodeLease / 2)
	wantPulls("when they are lost", largeCluster)
}

// Rule 24.
func TestCore_probesFewSilentNodesWhileManyAreLate(t *testing.T) {
	t.Parallel()
	b := newBench(t, 0)
	for n := range byte(largeCluster) {
		b.heartbeat(newAuthor(n))
	}
	b.pass(missedBeats * benchBeat)
	for n := range byte(largeCluster / 8) {
		b.heartbeat(newAuthor(n))
	}
	b.pass(benchBeat)
	probes := b.probed()
	if len(probes) != maxCongestedProbes {
		t.Fatalf("%d probes while many are late, want %d", len(probes), maxCongestedProbes)
	}
	b.reportFailure(newAuthor(100))
	b.wantProbes("when a connection ends", 1)
	b.failProbe(newAuthor(100), true, "")
	b.step(input{probeResult: &probeResult{probe: probes[0]}})
	b.pass(benchBeat)
	if next := b.probed(); len(next) != 2 || next[0].node == probes[0].node {
		t.Fatalf("after two results, the probes are %v, want the next silent node and the suspect one", next)
	}
	b.pass(massFailureWindow)
	b.wantProbes("later", maxProbes-maxCongestedProbes-1)
}
