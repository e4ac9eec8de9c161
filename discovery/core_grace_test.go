package discovery

import (
	"testing"
	"time"
)

// delayBeats delivers the next heartbeat of all instances. Those of the first n are delayed by d.
func (b *bench) delayBeats(all []*author, n int, d time.Duration) {
	b.beats(benchBeat, all[n:]...)
	b.beats(d, all...)
}

// timeToEvict lets all probes of a fail, and returns how long it takes until a is evicted.
func (b *bench) timeToEvict(a *author, seenBy string, alive []*author) time.Duration {
	b.Helper()
	start := b.now
	b.reportFailure(a)
	for b.now.Sub(start) < time.Minute {
		for range b.probed() {
			b.failProbe(a, true, seenBy)
		}
		if b.hasTombstone(a.head.Node.UUID) {
			break
		}
		b.wantState("until the eviction", a, StateSuspect)
		b.beats(100*time.Millisecond, alive...)
	}
	return b.now.Sub(start)
}

func TestCore_A45_lateHeartbeatsDelayAnEviction(t *testing.T) {
	for name, c := range map[string]struct {
		late, dead int // of ten instances: how many are late, and which one dies
		by, ago    time.Duration
		seenBy     string
		want       time.Duration
	}{
		"the instance was late":        {late: 1, by: lateBy + 1, want: gracePeriod},
		"and the brokers still see it": {late: 1, by: lateBy + 1, seenBy: sourceBrokers, want: gracePeriod},
		"but long ago":                 {late: 1, by: lateBy + 1, ago: lateFor, want: secondRoundDelay},
		"all were delayed a little":    {late: 10, by: lateBy, want: secondRoundDelay},
		"a few others were late":       {late: 3, dead: 9, by: lateBy + 1, want: secondRoundDelay},
		"many others were late":        {late: 4, dead: 9, by: lateBy + 1, want: gracePeriod},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, 0)
			all := b.authors(10)
			b.delayBeats(all, c.late, c.by)
			b.beats(c.ago, all...)
			all[0], all[c.dead] = all[c.dead], all[0]
			if got := b.timeToEvict(all[0], c.seenBy, all[1:]); got != c.want {
				t.Errorf("evicted after %v, want %v", got, c.want)
			}
		})
	}
}

func TestCore_A44_restartedInstanceGetsNoGracePeriod(t *testing.T) {
	b := newBench(t, 0)
	old, younger := b.authors(1), newAuthor(1)
	b.delayBeats(old, 1, lateBy+1)
	younger.head.Node.Name = old[0].head.Node.Name
	b.heartbeat(younger)
	if got := b.timeToEvict(old[0], "", []*author{younger}); got != secondRoundDelay {
		t.Errorf("evicted after %v, want %v", got, secondRoundDelay)
	}
}

func TestCore_A45_noConfirmationDuringTheGracePeriod(t *testing.T) {
	for silence, want := range map[time.Duration]uint8{gracePeriod - 1: voteAlive, gracePeriod: voteDead} {
		b := newBench(t, 2)
		all := b.authors(1)
		b.delayBeats(all, 1, lateBy+1)
		b.pass(silence)
		b.take()
		b.step(input{via: testUUID('r', 1).String(), message: &message{Kind: kindVoteRequest, Node: all[0].head.Node.UUID}})
		b.step(input{probeResult: &probeResult{probe: b.probed()[0], dead: true}})
		if got := b.take()[0].messages[0].State; got != want {
			t.Errorf("after %v of silence the vote is %d, want %d", silence, got, want)
		}
	}
}

// A cancel by id must not assume that the work of a frozen node is gone, even after its eviction.
func TestCore_workMayRunOnANodeThatHasStalled(t *testing.T) {
	for silence, want := range map[time.Duration]int{0: 9, 5 * time.Second: 10} {
		b := newBench(t, 0)
		all := b.authors(10)
		b.beats(benchBeat, all...)
		b.beats(silence, all[1:]...)
		b.timeToEvict(all[0], "", all[1:])
		b.wantState("in the end", all[0], StateEvicted)
		if got := len(b.mayWork(b.now)); got != want {
			t.Errorf("evicted after a silence of %v: work may run on %d nodes, want %d", silence, got, want)
		}
		if got := len(b.mayWork(b.now.Add(stalledFor))); got != 9 {
			t.Errorf("long after the eviction, work may run on %d nodes", got)
		}
	}
}

// A frozen node that goes on sends a heartbeat before it learns of its eviction, and refutes that only afterwards.
func TestCore_workMayRunOnAnEvictedNodeThatIsHeardAgain(t *testing.T) {
	for _, silence := range []time.Duration{0, 5 * time.Second} {
		b := newBench(t, 0)
		all := b.authors(10)
		b.beats(benchBeat, all...)
		b.beats(silence, all[1:]...)
		b.timeToEvict(all[0], "", all[1:])
		b.beats(benchBeat, all...)
		b.wantState("before it refutes", all[0], StateEvicted)
		if got := len(b.mayWork(b.now)); got != 10 {
			t.Errorf("evicted after a silence of %v, and heard again: work may run on %d nodes, want 10", silence, got)
		}
		if got := len(b.mayWork(b.now.Add(stalledFor))); got != 9 {
			t.Errorf("long after its last heartbeat, work may run on %d nodes, want 9", got)
		}
	}
}

// proxiedHeartbeat delivers a heartbeat of a from behind a proxy.
func (b *bench) proxiedHeartbeat(a *author) {
	m := &message{Kind: kindUpdate, Update: &update{Head: a.log.Stamp(a.head)}, MayReconnect: true}
	b.step(input{message: m, subject: b.subjects.Log(a.head.Node.UUID.String())})
}

func TestCore_instanceBehindAProxyHasTimeToReconnect(t *testing.T) {
	t.Parallel()
	b, a := newBench(t, 0), newAuthor(1)
	b.proxiedHeartbeat(a)
	b.reportFailure(a)
	b.outlive(nodeLease)
	b.wantState("within its time", a, StateSuspect)
	b.outlive(benchBeat)
	b.wantState("after its time", a, StateEvicted)
	if nodes := b.mayWork(b.now); len(nodes) > 0 {
		t.Errorf("lists still ask %v", nodes)
	}
}

func TestCore_proxyDelaysNoEvictionOfOthers(t *testing.T) {
	t.Parallel()
	b := newBench(t, 0)
	proxied, plain := newAuthor(1), newAuthor(2)
	b.proxiedHeartbeat(plain) // Its later heartbeats take that back.
	b.proxiedHeartbeat(proxied)
	b.outlive(nodeLease/2, plain)
	b.proxiedHeartbeat(proxied)
	b.reportFailure(plain)
	b.outlive(2 * benchBeat)
	b.wantState("back from behind the proxy", proxied, StateUp)
	b.wantState("dead on a plain connection", plain, StateEvicted)
}
