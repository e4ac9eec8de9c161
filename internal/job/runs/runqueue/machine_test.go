package runqueue

import (
	"bytes"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/tandem-actors/tandem/identity"
)

// A model carries out the orders of a Machine, and knows where each run is.
type model struct {
	*rapid.T
	m           Machine
	line        map[identity.UUID]Line
	at          map[identity.UUID]state // The runs that have not ended or left.
	interrupted map[identity.UUID]bool
	canceled    map[identity.UUID]bool
	paused      map[Line]bool
	draining    bool
}

func (w *model) do(orders []Order) {
	for _, o := range orders {
		at, isHere := w.at[o.Run]
		switch o.Act {
		case Seek:
			if !isHere || at != waiting || w.canceled[o.Run] || w.draining {
				w.Fatalf("run %x must not search", o.Run[0])
			}
			w.at[o.Run], w.interrupted[o.Run] = seeking, false
		case Interrupt:
			if at != seeking && (at != starting || !w.canceled[o.Run]) {
				w.Fatalf("run %x is interrupted in state %d", o.Run[0], at)
			}
			w.interrupted[o.Run] = true
		case End:
			if !isHere || at != waiting || !w.canceled[o.Run] {
				w.Fatalf("run %x must not end", o.Run[0])
			}
			delete(w.at, o.Run)
		case Pause:
			w.paused[o.Line] = true
		}
	}
}

// in returns the runs that are in one of the states, in order.
func (w *model) in(states ...state) []identity.UUID {
	ids := slices.SortedFunc(maps.Keys(w.at), func(a, b identity.UUID) int { return bytes.Compare(a[:], b[:]) })
	return slices.DeleteFunc(ids, func(id identity.UUID) bool { return !slices.Contains(states, w.at[id]) })
}

func (w *model) pick(t *rapid.T, states ...state) identity.UUID {
	ids := w.in(states...)
	if len(ids) == 0 {
		t.Skip("no run is in such a state")
	}
	return rapid.SampledFrom(ids).Draw(t, "run")
}

// first returns the oldest run of a line that still needs a worker.
func (w *model) first(line Line) (first identity.UUID) {
	for _, id := range w.in(waiting, seeking) {
		if w.line[id] == line && !w.canceled[id] {
			return id
		}
	}
	return first
}

func (w *model) assign(id identity.UUID) bool {
	ok, orders := w.m.Assign(id)
	if ok {
		if w.canceled[id] || w.draining || id != w.first(w.line[id]) {
			w.Fatalf("run %x must not start", id[0])
		}
		w.at[id] = starting
	}
	w.do(orders)
	return ok
}

func (w *model) giveBack(id identity.UUID) {
	w.at[id] = waiting
	w.do(w.m.Returned(id))
}

func (w *model) leave(id identity.UUID) {
	delete(w.at, id)
	canceled, orders := w.m.Left(id)
	if canceled != w.canceled[id] {
		w.Fatalf("run %x has left, and its cancel is passed on: %t", id[0], canceled)
	}
	w.do(orders)
}

func (w *model) move(line Line, n int) {
	for _, id := range w.m.Move(line, func(identity.UUID) bool { n--; return n >= 0 }) {
		if !w.draining || w.at[id] != waiting || id != w.first(line) {
			w.Fatalf("run %x must not move", id[0])
		}
		w.at[id] = moving
	}
}

func (w *model) resume() {
	for line := range maps.Clone(w.paused) {
		delete(w.paused, line)
		w.do(w.m.Resume(line))
	}
}

// Whatever crosses: runs start and move in order, each leaves once, a canceled one is never handed over, and none is
// forgotten.
func TestMachine_handsOverEachRunOnceAndInOrder(t *testing.T) {
	lines := rapid.SampledFrom([]Line{{Owner: "alice"}, {Owner: "bob"}})
	rapid.Check(t, func(t *rapid.T) {
		w := &model{
			T: t, line: map[identity.UUID]Line{}, at: map[identity.UUID]state{},
			interrupted: map[identity.UUID]bool{}, canceled: map[identity.UUID]bool{}, paused: map[Line]bool{},
		}
		add := func(t *rapid.T) {
			id := identity.UUID{rapid.Byte().Draw(t, "age"), byte(len(w.line)), byte(len(w.line) >> 8), 1}
			w.line[id], w.at[id] = lines.Draw(t, "line"), waiting
			w.do(w.m.Add(id, w.line[id]))
		}
		t.Repeat(map[string]func(*rapid.T){
			"add": add, "add another": add,
			"assign": func(t *rapid.T) { w.assign(w.pick(t, seeking)) },
			"refuse": func(t *rapid.T) {
				id := w.pick(t, starting)
				w.at[id] = seeking
				w.do(w.m.Refused(id))
			},
			"return": func(t *rapid.T) { w.giveBack(w.pick(t, seeking, starting, moving)) },
			"leave":  func(t *rapid.T) { w.leave(w.pick(t, seeking, starting, moving)) },
			"cancel": func(t *rapid.T) {
				id := w.pick(t, waiting, seeking, starting, moving)
				w.canceled[id] = true
				w.do(w.m.Cancel(id))
			},
			"resume": func(*rapid.T) { w.resume() },
			"move":   func(t *rapid.T) { w.move(lines.Draw(t, "line"), 2) },
			"drain": func(t *rapid.T) {
				if rapid.IntRange(0, 4).Draw(t, "rarely") == 4 {
					w.draining = true
					w.do(w.m.Drain())
				}
			},
		})
		// From now on everything succeeds, so every run must get away.
		for round := 0; len(w.at) > 0; round++ {
			if round > 2*len(w.line)+2 {
				t.Fatalf("runs are stuck: %v", w.at)
			}
			w.resume()
			for _, line := range w.m.Lines() {
				w.move(line, 1)
			}
			for _, id := range w.in(seeking, starting, moving) {
				if w.at[id] == seeking && (w.interrupted[id] || !w.assign(id)) {
					w.giveBack(id)
				} else {
					w.leave(id)
				}
			}
		}
		if w.m.Len() > 0 || len(w.m.Lines()) > 0 {
			t.Fatalf("%d runs and the lines %v are left", w.m.Len(), w.m.Lines())
		}
	})
}

func TestMachine_boundsTheStartsOfALine(t *testing.T) {
	var m Machine
	var orders []Order
	for range 2 * maxAttempts {
		orders = append(orders, m.Add(identity.New(), Line{})...)
	}
	started := 0
	for ; len(orders) > 0; started++ {
		_, orders = m.Assign(orders[0].Run)
	}
	if started != maxAttempts {
		t.Errorf("%d runs start at once", started)
	}
}
