package order

import (
	"encoding/binary"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/identity"
)

func id(n int) (id identity.UUID) {
	binary.BigEndian.PutUint64(id[:], uint64(n))
	return id
}

// A model follows the rules by looking at all runs for each step.
type model struct {
	waiting, working map[identity.UUID]*Run
	settings         map[BatchKey]Setting
}

func inGroup(a, b *Run) bool { return a.Group != "" && a.Group == b.Group && a.Owner() == b.Owner() }

func (m *model) mayBegin(r *Run) bool {
	setting, inBatch := m.settings[BatchKey{r.Batch, r.Owner()}], 0
	for _, w := range m.working {
		if inGroup(r, w) {
			return false
		}
		if w.Batch == r.Batch && w.Owner() == r.Owner() {
			inBatch++
		}
	}
	for _, w := range m.waiting {
		if inGroup(r, w) && w.Order < r.Order {
			return false
		}
	}
	limit := r.AtOnce
	if setting.Limit != nil {
		limit = *setting.Limit
	}
	return !r.IsOnHold && !setting.Paused && (limit == 0 || inBatch < limit)
}

func (m *model) next(subqueue Subqueue, endpoints []string) (first *Run) {
	for _, r := range m.waiting {
		if (Subqueue{r.Actor, r.Owner()}) != subqueue || !slices.Contains(endpoints, r.Endpoint) || !m.mayBegin(r) {
			continue
		}
		if first == nil || r.Priority > first.Priority || r.Priority == first.Priority && compare(r.ID, first.ID) < 0 {
			first = r
		}
	}
	return first
}

func (m *model) isReplaced(r *Run) bool {
	for _, w := range m.waiting {
		if w.Replace && !w.IsOnHold && inGroup(r, w) && r.Order < w.Order {
			return true
		}
	}
	return false
}

func sorted(runs map[identity.UUID]*Run) []identity.UUID {
	return slices.SortedFunc(maps.Keys(runs), compare)
}

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

func randomRun(rng *rand.Rand, step int) *Run {
	r := &Run{ID: id(1000*(step+rng.IntN(20)) + step), Order: int64(step), Group: pick(rng, "", "", "g", "h"), Kind: Kind{
		Actor: pick(rng, "a", "b"), Endpoint: pick(rng, "x", "y"), By: pick(rng, "alice", "alice/bob", "carol"),
		Priority: rng.IntN(3) - 1, IsOnHold: rng.IntN(30) == 0,
	}}
	r.Replace = r.Group != "" && rng.IntN(4) == 0
	if rng.IntN(2) == 0 {
		r.Batch = id(1 + rng.IntN(2))
	}
	if r.Batch == id(1) {
		r.AtOnce = 2
	}
	return r
}

// reload returns a machine that has read the runs of m in random order.
func (m *model) reload() *Machine {
	machine := New()
	for _, r := range m.waiting {
		machine.Add(r)
	}
	for key, s := range m.settings {
		machine.Set(key, s)
	}
	for _, r := range m.working {
		machine.Work(r)
	}
	machine.Loaded()
	return machine
}

// change does one random thing, but for taking a run.
func (m *model) change(rng *rand.Rand, machine *Machine, step int) {
	switch n := rng.IntN(20); {
	case n < 9:
		r := randomRun(rng, step)
		m.waiting[r.ID] = r
		machine.Add(r)
	case n < 16 && len(m.working) > 0:
		r := m.working[pick(rng, sorted(m.working)...)]
		delete(m.working, r.ID)
		if n == 15 { // Its node returns it.
			m.waiting[r.ID] = r
			machine.Add(r)
		}
		machine.End(r.ID)
	case n == 16 && len(m.waiting) > 0:
		r := m.waiting[pick(rng, sorted(m.waiting)...)]
		delete(m.waiting, r.ID)
		machine.Remove(r)
	case n == 17:
		key, s := BatchKey{id(1 + rng.IntN(2)), "alice"}, Setting{pick(rng, nil, new(0), new(1)), rng.IntN(3) == 0}
		m.settings[key] = s
		machine.Set(key, s)
	case n == 18 && rng.IntN(5) == 0:
		for _, gone := range machine.Extract(func(k *Kind) bool { return k.Batch == id(2) }) {
			delete(m.waiting, gone)
		}
	}
}

func TestMachine_O1_O2_O3_O4_agreesWithAModel(t *testing.T) {
	t.Parallel()
	for seed := range uint64(60) {
		rng := rand.New(rand.NewPCG(seed, 0))
		m := &model{map[identity.UUID]*Run{}, map[identity.UUID]*Run{}, map[BatchKey]Setting{}}
		machine, canceled := m.reload(), map[identity.UUID]bool{}
		for step := range 300 {
			m.change(rng, machine, step)
			if step%97 == 0 {
				machine = m.reload()
			}
			for _, r := range machine.Replacements() {
				for _, old := range slices.Concat(r.Waiting, r.Working) {
					if run := m.waiting[old]; run != nil && !m.isReplaced(run) || run == nil && !inGroup(m.working[old], m.waiting[r.Run]) {
						t.Fatalf("seed %d, step %d: %v is replaced without a reason", seed, step, old)
					}
					canceled[old] = true
					delete(m.waiting, old)
				}
				if len(r.Waiting) > 0 {
					machine.Replaced(r)
				}
			}
			for _, r := range slices.Concat(slices.Collect(maps.Values(m.waiting)), slices.Collect(maps.Values(m.working))) {
				if m.isReplaced(r) && (m.waiting[r.ID] != nil || !canceled[r.ID]) {
					t.Fatalf("seed %d, step %d: %v is not replaced", seed, step, r.ID)
				}
			}
			subqueue, endpoints := Subqueue{pick(rng, "a", "b"), pick(rng, "alice", "carol")}, pick(rng, []string{"x"}, []string{"x", "y"})
			want := m.next(subqueue, endpoints)
			if got, ok := machine.Take(subqueue, endpoints); ok != (want != nil) || ok && got != want.ID {
				t.Fatalf("seed %d, step %d: took %v, want %+v", seed, step, got, want)
			} else if ok {
				m.working[got] = want
				delete(m.waiting, got)
			}
			if a, b := machine.Counts()["a"].Total(), machine.Counts()["b"].Total(); a.Waiting+b.Waiting != len(m.waiting) || a.Working+b.Working != len(m.working) {
				t.Fatalf("seed %d, step %d: counts %+v and %+v, want %d waiting and %d working", seed, step, a, b, len(m.waiting), len(m.working))
			}
		}
		machine.Extract(func(*Kind) bool { return true })
		for id := range m.working {
			machine.End(id)
		}
		if left := machine.Size() + len(machine.lanes) + len(machine.subqueues) + len(machine.batches) + len(machine.groups) + len(machine.grouped); left != 0 {
			t.Fatalf("seed %d: an empty machine keeps %+v", seed, machine)
		}
	}
}

// The kind and the endpoints of most runs in the tests with annsSubqueue.
var (
	annsKind      = Kind{Actor: "job", Endpoint: "run", By: "ann"}
	annsEndpoints = []string{"run"}
)

// annsRun returns the run number n, which is also its order, after the changes.
func annsRun(n int, changes ...func(*Run)) *Run {
	r := &Run{ID: id(n), Order: int64(n), Kind: annsKind}
	for _, change := range changes {
		change(r)
	}
	return r
}

func grouped(r *Run) { r.Group = "g" }
func onHold(r *Run)  { r.IsOnHold = true }

func inBatch(n int) func(*Run) { return func(r *Run) { r.Batch = id(n) } }

// holding returns a machine that has loaded runs.
func holding(runs ...*Run) *Machine {
	m := New()
	for _, r := range runs {
		m.Add(r)
	}
	m.Loaded()
	return m
}

func wantIDs(t *testing.T, what string, got []identity.UUID, numbers ...int) {
	t.Helper()
	slices.SortFunc(got, compare)
	if !slices.EqualFunc(got, numbers, func(got identity.UUID, n int) bool { return got == id(n) }) {
		t.Errorf("%s are %v, want the runs %v", what, got, numbers)
	}
}

func (m *Machine) listAll() []identity.UUID { return m.List(func(*Kind) bool { return true }) }

func TestMachine_O1_offersNoRunBeforeItHasLoadedAll(t *testing.T) {
	t.Parallel()
	m := New()
	m.Add(annsRun(2))
	m.Add(annsRun(1))
	wantIDs(t, "the next runs during the load", m.Next(annsSubqueue, annsEndpoints, 1))
	m.Loaded()
	wantIDs(t, "the next runs", m.Next(annsSubqueue, annsEndpoints, 1), 1)
}

func TestTakeRun_looksAtEachEndpointOfTheNode(t *testing.T) {
	t.Parallel()
	m := holding(annsRun(1), annsRun(2))
	if m.TakeRun(annsSubqueue, []string{"idle"}, id(1)) || !m.TakeRun(annsSubqueue, []string{"idle", "run"}, id(2)) {
		t.Error("a node gets a run of another endpoint, or none of its own")
	}
	wantIDs(t, "the waiting runs", m.listAll(), 1)
}

func TestMachine_removesOnlyTheRunsThatAreMeant(t *testing.T) {
	t.Parallel()
	m := holding(
		annsRun(1), annsRun(2, inBatch(1)), annsRun(3, onHold), annsRun(4, onHold),
		annsRun(5, func(r *Run) { r.IsNotDue = true }), annsRun(6, func(r *Run) { r.WasOnHold = true }),
	)
	m.Remove(annsRun(3, onHold))
	wantIDs(t, "the runs of the batch", m.Extract(func(k *Kind) bool { return k.Batch == id(1) }), 2)
	wantIDs(t, "the waiting runs", m.listAll(), 1, 4, 5, 6)
}

// A million runs may wait.
func TestRemoveAll_visitsNoRunWithoutIDs(t *testing.T) {
	t.Parallel()
	m := holding()
	m.lanes[annsKind] = nil // A visit would panic.
	m.RemoveAll(nil)
}

// A lane may have a million runs, and both the oldest and the newest often leave.
func TestRemove_movesNoOtherRunAtEitherEndOfALane(t *testing.T) {
	t.Parallel()
	m := holding(annsRun(1), annsRun(2), annsRun(3), annsRun(4))
	l := m.lanes[annsKind]
	second := &l.ready[1]
	m.Remove(annsRun(4))
	m.Remove(annsRun(1))
	if &l.ready[0] != second {
		t.Error("the other runs were moved")
	}
}
