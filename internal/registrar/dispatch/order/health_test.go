package order

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

var (
	healthNodes  = [...]identity.NodeID{{Name: "a"}, {Name: "b"}, {Name: "c"}}
	annsSubqueue = Subqueue{"job", "ann"}
	bobsSubqueue = Subqueue{"job", "bob"}
	healthStart  = time.Unix(0, 0)
)

// A fleet is three nodes with one worker each, and a list of runs.
type fleet struct {
	runs  int
	takes time.Duration // Unless a run fails, which it does at once.
	fails func(node, run int) bool

	health Health
	failed [3]int
	idle   time.Duration // The sum of the times for which nodes were refused.
}

// work hands out runs until none is left or limit has passed, and returns how long that took.
func (f *fleet) work(limit time.Duration) (took time.Duration) {
	const step = 10 * time.Millisecond
	m := New()
	for i := range f.runs {
		m.Add(&Run{ID: identity.UUID{byte(i >> 8), byte(i), 1}, Kind: Kind{Actor: "job", Endpoint: "run", By: "ann"}})
	}
	m.Loaded()
	var began [3]time.Time
	for ; m.IsReady() && took < limit; took += step {
		now := healthStart.Add(took)
		for i, node := range healthNodes {
			switch {
			case began[i].IsZero():
			case now.Sub(began[i]) < f.takes:
				f.health.Works(now, annsSubqueue, node, began[i])
				continue
			default:
				f.health.Ended(now, annsSubqueue, node, Outcome{Began: began[i]})
				began[i] = time.Time{}
			}
			switch id, ok := f.take(now, m, node); {
			case !ok:
				f.idle += step
			case f.fails(i, int(id[0])<<8|int(id[1])):
				f.failed[i]++
				f.health.Ended(now, annsSubqueue, node, Outcome{Began: now, HasFailed: true})
			default:
				began[i] = now
			}
		}
	}
	return took
}

func (f *fleet) take(now time.Time, m *Machine, node identity.NodeID) (id identity.UUID, ok bool) {
	switch n, isFree := f.health.Allow(now, annsSubqueue, node, 1); {
	case n == 0:
		return id, false
	case isFree:
		return m.Take(annsSubqueue, []string{"run"})
	}
	return m.TakeTrial(annsSubqueue, []string{"run"}, f.health.Trials(annsSubqueue, node))
}

func TestHealth_O5_slowsOnlyANodeThatDoesWorse(t *testing.T) {
	t.Parallel()
	for _, takes := range []time.Duration{time.Second, time.Hour} {
		f := fleet{runs: 300, takes: takes, fails: func(node, _ int) bool { return node == 0 }}
		f.work(5 * time.Minute)
		if failing := f.health.Failing("job"); f.failed[0] > 15 || !slices.Equal(failing, []string{"a"}) {
			t.Errorf("a broken node got %d of 300 runs of %v, and %q are failing", f.failed[0], takes, failing)
		}
	}
	f := fleet{runs: 300, fails: func(_, _ int) bool { return true }}
	if took := f.work(time.Hour); took > 2*time.Second || len(f.health.Failing("job")) > 0 {
		t.Errorf("300 runs that fail anywhere took %v, and %q are failing", took, f.health.Failing("job"))
	}
	rng := rand.New(rand.NewPCG(1, 0))
	f = fleet{runs: 300, takes: time.Second, fails: func(_, _ int) bool { return rng.IntN(2) == 0 }}
	if took := f.work(time.Hour); took > time.Minute {
		t.Errorf("300 runs of which half fail anywhere took %v; three nodes need 50 s", took)
	}
}

func TestHealth_O5BadInputsLeaveAHealthyNodeBusy(t *testing.T) {
	t.Parallel()
	f := fleet{runs: 100, takes: time.Hour, fails: func(_, run int) bool { return run >= 2 && run < 22 }}
	f.work(time.Minute)
	if failing := f.health.Failing("job"); f.idle > 0 || len(failing) > 0 {
		t.Errorf("nodes were idle for %v, and %q are failing", f.idle, failing)
	}
}

func TestHealth_O5BadInputsAtTheEndOfAListPassQuickly(t *testing.T) {
	t.Parallel()
	f := fleet{runs: 25, takes: time.Minute, fails: func(_, run int) bool { return run >= 5 }}
	if took := f.work(time.Hour); took > 90*time.Second || len(f.health.Failing("job")) > 0 {
		t.Errorf("they took %v, and %q are failing", took, f.health.Failing("job"))
	}
}

// endRuns ends n runs of a subqueue on a node, at that second.
func endRuns(h *Health, second int, subqueue Subqueue, node, n int, o Outcome) {
	o.Began = healthStart.Add(time.Duration(second) * time.Second)
	for range n {
		h.Ended(o.Began, subqueue, healthNodes[node], o)
	}
}

func TestHealth_O5BadInputsSlowOnlyTheirOwner(t *testing.T) {
	t.Parallel()
	var h Health
	endRuns(&h, 0, bobsSubqueue, 1, 1, Outcome{})
	endRuns(&h, 0, annsSubqueue, 0, 50, Outcome{HasFailed: true})
	if _, isFree := h.Allow(healthStart, annsSubqueue, healthNodes[0], 8); isFree {
		t.Error("a node that may be broken takes all runs of ann, while the other one works for bob")
	}
	if n, _ := h.Allow(healthStart, bobsSubqueue, healthNodes[0], 8); n != 8 {
		t.Errorf("bob got %d of 8 workers", n)
	}
	endRuns(&h, 1, bobsSubqueue, 0, 1, Outcome{})
	if _, isFree := h.Allow(healthStart, annsSubqueue, healthNodes[0], 8); !isFree || len(h.Failing("job")) > 0 {
		t.Error("the node is still suspected after a success")
	}
}

func TestHealth_O5NamesANodeWhoseRunsSucceedElsewhere(t *testing.T) {
	t.Parallel()
	var h Health
	endRuns(&h, 0, annsSubqueue, 0, 1, Outcome{})
	endRuns(&h, 1, annsSubqueue, 0, 3, Outcome{HasFailed: true})
	endRuns(&h, 2, annsSubqueue, 1, 3, Outcome{FailedOn: healthNodes[0]})
	if got := h.Failing("job"); !slices.Equal(got, []string{"a"}) {
		t.Errorf("%q are failing, want a", got)
	}
	h.Retain(func(_ string, node identity.NodeID) bool { return node == healthNodes[0] })
	if _, isFree := h.Allow(healthStart, annsSubqueue, healthNodes[0], 1); !isFree {
		t.Error("the only node is slowed down")
	}
}

// afterFailures returns a Health in which b has served ann well, and n of her runs have then failed on a, at second 1.
func afterFailures(n int, o Outcome) *Health {
	h := new(Health)
	endRuns(h, 0, annsSubqueue, 1, 50, Outcome{})
	o.HasFailed = true
	endRuns(h, 1, annsSubqueue, 0, n, o)
	return h
}

func TestHealth_O5SuspectsANodeOnlyAfterSeveralRunsHaveFailed(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		health *Health
		want   bool
	}{
		"no run":                   {afterFailures(0, Outcome{}), false},
		"too few runs":             {afterFailures(minFailures-1, Outcome{}), false},
		"enough runs":              {afterFailures(minFailures, Outcome{}), true},
		"the attempts of only one": {afterFailures(minFailures, Outcome{FailedOn: healthNodes[0]}), false},
	} {
		if got := c.health.IsSuspect(annsSubqueue, healthNodes[0]); got != c.want {
			t.Errorf("after the failure of %s, the node is suspect: %v", name, got)
		}
	}
}

func TestHealth_O5OnlyALongRunSinceTheFailuresClearsANode(t *testing.T) {
	t.Parallel()
	later := healthStart.Add(2 * time.Second)
	for name, c := range map[string]struct {
		began     time.Time
		age       time.Duration
		isSuspect bool
	}{
		"an earlier run": {healthStart, time.Hour, true},
		"a short run":    {later, minWork - 1, true},
		"a long run":     {later, minWork, false},
	} {
		h := afterFailures(minFailures, Outcome{})
		h.Works(c.began.Add(c.age), annsSubqueue, healthNodes[0], c.began)
		if got := h.IsSuspect(annsSubqueue, healthNodes[0]); got != c.isSuspect {
			t.Errorf("with %s, the node is suspect: %v", name, got)
		}
	}
}

func TestHealth_O5CountsATrialOnlyIfTheNodeWantsARun(t *testing.T) {
	t.Parallel()
	h := afterFailures(minFailures, Outcome{})
	for wanted, want := range []int{0, 1} {
		n, _ := h.Allow(healthStart.Add(time.Minute), annsSubqueue, healthNodes[0], wanted)
		if trials := h.Trials(annsSubqueue, healthNodes[0]); n != want || trials != want {
			t.Errorf("a node that wants %d runs gets %d, and has had %d trials", wanted, n, trials)
		}
	}
}
