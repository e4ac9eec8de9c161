package detector

import (
	"math"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

var run, node = identity.UUID{1}, identity.UUID{2}

// watching returns a machine that has r.
func watching(r Run) *Machine {
	r.ID, r.Node = run, node
	m := New(time.Time{})
	m.Watch(r)
	return m
}

func (m *Machine) pass(d time.Duration) {
	for ; d > 0; d -= time.Second {
		m.Advance(m.read.Add(min(d, time.Second)))
	}
}

func (m *Machine) isDue() bool {
	for range m.Due() {
		return true
	}
	return false
}

// losesAfter checks that the run is lost after exactly d, as the machine has said before.
func (m *Machine) losesAfter(t *testing.T, d time.Duration, want Cause) {
	t.Helper()
	if left, cause := m.Left(run); left != d || cause != want {
		t.Errorf("Left = %v, %v, want %v, %v", left, cause, d, want)
	}
	m.pass(d - 1)
	isEarly := m.isDue()
	m.pass(1)
	if isEarly || !m.isDue() {
		t.Errorf("due just before %v: %v; then: %v", d, isEarly, m.isDue())
	}
}

func TestLease_V1_countsFromTheLastRenewalOfItsNode(t *testing.T) {
	t.Parallel()
	m := watching(Run{LostAfter: 1000 * time.Second})
	m.pass(time.Minute)
	m.Renew(node, run)
	m.pass(time.Second)
	m.Renew(identity.UUID{3}, run)
	m.losesAfter(t, 1010*time.Second, Lease)
}

func TestTimeout_V2_countsFromTheLatestBegin(t *testing.T) {
	t.Parallel()
	for within, want := range map[time.Duration]time.Duration{0: 951 * time.Second, 20 * time.Second: 1031 * time.Second} {
		m := watching(Run{KilledAfter: 1000 * time.Second, BeginsWithin: within})
		m.pass(time.Minute)
		m.Renew(node, run)
		m.SetSilent([]identity.UUID{node})
		m.losesAfter(t, want, Timeout)
	}
}

func TestTimeout_V2_leavesTheEndToANodeThatAnswers(t *testing.T) {
	t.Parallel()
	m := watching(Run{KilledAfter: time.Second})
	m.pass(time.Hour)
	m.SetSilent([]identity.UUID{node})
	m.losesAfter(t, Margin, Timeout)
}

func TestExcuse_V8_stopsTheTimeOfARefusedNode(t *testing.T) {
	t.Parallel()
	for _, r := range []Run{{LostAfter: time.Second}, {KilledAfter: time.Second}} {
		m := watching(r)
		m.SetSilent([]identity.UUID{node})
		m.pass(time.Hour)
		m.Excuse(map[identity.UUID]bool{identity.New(): true})
		if left, _ := m.Left(run); left > 0 {
			t.Errorf("%+v: the excuse of another node leaves %v", r, left)
		}
		m.Excuse(map[identity.UUID]bool{node: true})
		if left, _ := m.Left(run); left < Margin {
			t.Errorf("%+v: only %v are left", r, left)
		}
	}
}

func TestSilence_V4_isTheLastBound(t *testing.T) {
	t.Parallel()
	for _, limit := range []time.Duration{0, -1, math.MaxInt64} {
		m := watching(Run{LostAfter: limit, KilledAfter: limit})
		m.SetSilent([]identity.UUID{node})
		m.pass(time.Hour)
		m.SetSilent(nil)
		m.SetSilent([]identity.UUID{node})
		m.losesAfter(t, MaxSilence, Silence)
	}
}

func TestAdvance_V5_skipsAFreeze(t *testing.T) {
	t.Parallel()
	m := watching(Run{LostAfter: 1000 * time.Second})
	m.Advance(m.read.Add(time.Hour))
	m.losesAfter(t, 1011*time.Second-maxStep, Lease)
}

func TestResume_V6_goesOnWithAllButLeases(t *testing.T) {
	t.Parallel()
	for cause, c := range map[Cause]struct {
		Run
		left time.Duration
	}{
		Lease:   {Run{LostAfter: 1000 * time.Second}, 1011 * time.Second},
		Timeout: {Run{KilledAfter: 1000 * time.Second}, 411 * time.Second},
		Silence: {Run{}, MaxSilence - 10*time.Minute},
	} {
		m := watching(c.Run)
		m.SetSilent([]identity.UUID{node})
		m.pass(10 * time.Minute)
		for range 2 { // The first of these terms ends before it knows who is silent.
			p := m.Checkpoint(time.Minute, 1)
			m = watching(c.Run)
			m.Resume(p)
		}
		m.SetSilent([]identity.UUID{node})
		m.losesAfter(t, c.left, cause)
	}
}

func TestProgress_V6_prefersTheRunsOfSilentNodes(t *testing.T) {
	t.Parallel()
	m := watching(Run{KilledAfter: time.Hour})
	for range 1000 {
		m.Watch(Run{ID: identity.New(), KilledAfter: time.Hour})
	}
	m.SetSilent([]identity.UUID{node})
	m.pass(time.Minute)
	if got := m.Checkpoint(time.Minute, 1).Worked; len(got) != 1 || got[run] != time.Minute {
		t.Errorf("Worked = %v, want only a minute for %v", got, run)
	}
}

func TestSilentFor_countsOnlyForANodeThatIsSilent(t *testing.T) {
	t.Parallel()
	m := watching(Run{})
	m.SetSilent([]identity.UUID{node})
	m.pass(time.Minute)
	if d, isSilent := m.SilentFor(node); d != time.Minute || !isSilent {
		t.Errorf("SilentFor = %v, %v, want a minute", d, isSilent)
	}
	m.SetSilent(nil)
	if d, isSilent := m.SilentFor(node); d != 0 || isSilent {
		t.Errorf("SilentFor = %v, %v for a node that answers again", d, isSilent)
	}
}

func TestLeft_hasNoCauseForARunThatHasEnded(t *testing.T) {
	t.Parallel()
	m := watching(Run{LostAfter: time.Second})
	m.Forget(run)
	if left, cause := m.Left(run); left != 0 || cause != 0 {
		t.Errorf("Left = %v, %v", left, cause)
	}
}

func TestDue_letsItsLoopEndEarly(t *testing.T) {
	t.Parallel()
	m := watching(Run{LostAfter: time.Second})
	m.Watch(Run{ID: identity.UUID{3}, Node: node, LostAfter: time.Second})
	m.pass(time.Minute)
	if !m.isDue() { // It leaves the loop at the first run.
		t.Error("neither run is due")
	}
}

func TestLease_V7_isOverdueUntilItsRenewal(t *testing.T) {
	t.Parallel()
	m := watching(Run{LostAfter: time.Hour})
	m.pass(overdueAfter)
	if !m.HasOverdue() {
		t.Error("a lease without a renewal is not overdue, so the next term would count anew")
	}
	m.Renew(node, run)
	if m.HasOverdue() {
		t.Error("a renewed lease is overdue")
	}
}
