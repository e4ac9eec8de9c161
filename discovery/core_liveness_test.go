package discovery

import (
	"testing"
)

func TestCore_probesNobodyUntilNodesCouldReconnect(t *testing.T) {
	t.Parallel()
	b := newBench(t, 0)
	b.heartbeat(newAuthor(1))
	b.view.busError = "disconnected"
	b.pass(missedBeats * benchBeat)
	b.view.busError = ""
	b.pass(benchBeat)
	b.wantProbes("just after an outage of the bus", 0)
	b.pass(missedBeats*benchBeat + reconnectGrace)
	b.wantProbes("after the time to reconnect", 1)
}

func TestCore_limitsProbesAtOnce(t *testing.T) {
	t.Parallel()
	b := newBench(t, 0)
	for n := range byte(maxProbes + 5) {
		b.heartbeat(newAuthor(n))
	}
	b.pass(missedBeats*benchBeat + 1)
	b.wantProbes("when all are silent", maxProbes)
}

func TestCore_evictionsCountTowardAMassFailureOnlyForAWhile(t *testing.T) {
	t.Parallel()
	b, last := newBench(t, 0), newAuthor(9)
	for n := range byte(massFailureMin + 1) {
		b.heartbeat(newAuthor(n))
		b.hearOfEviction(newAuthor(n))
	}
	b.heartbeat(last).suspectSince = b.now
	if !b.isMassFailure(b.now) {
		t.Error("a suspect just after many evictions is no mass failure")
	}
	if b.isMassFailure(b.now.Add(massFailureWindow + 1)) {
		t.Error("a suspect long after many evictions is a mass failure")
	}
}

func TestCore_lateHeartbeatsOfAnEvictedNodeDelayNoEviction(t *testing.T) {
	t.Parallel()
	b, slow := newBench(t, 0), newAuthor(1)
	b.heartbeat(newAuthor(2))
	b.heartbeat(slow).lastLate = b.now
	if !b.areManyLate(b.now) {
		t.Error("one late node of two does not count")
	}
	b.hearOfEviction(slow)
	if b.areManyLate(b.now) {
		t.Error("the late node counts after its eviction")
	}
}

func TestCore_largeClusterVotesOnlyAfterTheDelayOfAMassFailure(t *testing.T) {
	t.Parallel()
	b, a := newBench(t, 2), newAuthor(0)
	for n := range byte(largeCluster) {
		b.heartbeat(newAuthor(n))
	}
	b.pass(missedBeats*benchBeat + 1)
	b.failProbe(a, true, "")
	b.pass(secondRoundDelay)
	for _, want := range []int{0, maxVoters} {
		b.instances[a.head.Node.UUID].probedAt = b.now
		b.failProbe(a, true, "")
		if got := len(b.asked()); got != want {
			t.Errorf("after %v, %d registrars are asked, want %d", b.soundTime, got, want)
		}
		b.soundTime += massFailureHold
	}
}
