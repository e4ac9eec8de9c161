package actorcontext

import (
	"fmt"
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// A step changes a world, or reports that it is not possible there.
type step struct {
	name string
	do   func(w *world) bool
}

// local are the steps that the two tasks take, and what happens to them.
var local = slices.Concat(
	sendSteps(Parent, Open, Call, Yield, Stop),
	sendSteps(Child, Started, Yield, Stop),
	[]step{
		{"parent sends cancel", func(w *world) bool { return w.send(Parent, Cancel, parentCause) }},
		{"child returns a result", func(w *world) bool { return w.end(nil) }},
		{"child fails", func(w *world) bool { return w.end(errMine) }},
		{"parent is interrupted", func(w *world) bool { return w.interrupt(Parent) }},
		{"child's actor is canceled", func(w *world) bool { return w.interrupt(Child) }},
		{"parent reads", func(w *world) bool { return w.take(Parent) }},
		{"child reads", func(w *world) bool { return w.take(Child) }},
	},
)

func sendSteps(side Side, kinds ...Kind) (steps []step) {
	for _, kind := range kinds {
		steps = append(steps, step{fmt.Sprintf("%v sends %v", side, kind), func(w *world) bool { return w.send(side, kind, noCause) }})
	}
	return steps
}

// fabric are the steps of the link between the tasks: gentle ones, and those
// that do harm.
var (
	gentle, rough = fabricSteps()
	everything    = slices.Concat(local, gentle, rough)
)

func fabricSteps() (gentle, rough []step) {
	for from := range Side(2) {
		rough = append(rough, step{fmt.Sprintf("%v loses the link", from), func(w *world) bool {
			if possible := happens[w.m[from].state][Lost]; possible == illegal || possible == late {
				return false
			}
			w.lose(from)
			return true
		}})
		for class, name := range []string{"data", "control"} {
			say := func(what string) string { return fmt.Sprintf("the %v's %s %s", from, name, what) }
			at := func(i int, do func(w *world, q *queue)) func(w *world) bool {
				return func(w *world) bool {
					q := &w.wire[from][class]
					if i >= int(q.len) {
						return false
					}
					do(w, q)
					return true
				}
			}
			gentle = append(gentle, step{say("arrives"), at(0, func(w *world, _ *queue) { w.deliver(from, class, 0, false) })})
			rough = append(rough, step{say("is lost"), at(0, func(w *world, q *queue) { q.remove(0); w.whole = false })})
			rough = append(rough, step{say("arrives and will again"), func(w *world) bool {
				q := &w.wire[from][class]
				if q.len == 0 || q.at[0].repeated {
					return false
				}
				w.deliver(from, class, 0, true)
				return true
			}})
			for i := 1; i < maxQueue; i++ {
				rough = append(rough, step{say("is overtaken"), at(i, func(w *world, _ *queue) { w.deliver(from, class, i, false) })})
			}
		}
	}
	return gentle, rough
}

// check asserts what must hold in every world.
func (w *world) check() error {
	if w.wrong != "" {
		return fmt.Errorf("%s", w.wrong)
	}
	for side := range Side(2) {
		if err := w.checkSide(side); err != nil {
			return fmt.Errorf("%v: %w", side, err)
		}
	}
	if w.whole && w.isQuiet() {
		return w.checkQuiet()
	}
	return nil
}

// checkSide asserts what each side may rely on, whatever the link does.
func (w *world) checkSide(side Side) error {
	m, mem := &w.m[side], &w.mem[side]
	ended, failure := m.Ended()
	switch {
	case m.returned && failure != nil:
		return fmt.Errorf("it has a result and a failure")
	case mem.ends > 1:
		return fmt.Errorf("it ended %d times", mem.ends)
	case ended != mem.finished && side == Parent:
		return fmt.Errorf("ended %v, told so %v", ended, mem.finished)
	case (m.cause != nil) != mem.interrupted:
		return fmt.Errorf("cause %v, interrupted %v", m.cause, mem.interrupted)
	case m.Absorbed() && (!m.asked || side == Child):
		return fmt.Errorf("it absorbed a cancel that it did not ask for")
	case side == Parent && m.state == Done && !ended:
		return fmt.Errorf("it is done and has no outcome")
	case m.sent < m.flow.sent || m.got < m.flow.got || m.flow.got < uint64(mem.delivered):
		return fmt.Errorf("it has lost count")
	case m.flow.limit != 0 && m.flow.sent > m.flow.limit:
		return fmt.Errorf("it sent %d values on a credit of %d", m.flow.sent, m.flow.limit)
	}
	for _, err := range []error{m.cause, failure} {
		c, ok := err.(*fault.Canceled)
		asked := ok && (c.Canceller.Equal(otherID) && w.otherAsked || c.Canceller.Equal(parentID) && w.parentAsked)
		if ok && !asked {
			return fmt.Errorf("it names %v, who did not ask", c.Canceller)
		}
	}
	return nil
}

func (w *world) isQuiet() bool {
	for _, queues := range w.wire {
		if queues[0].len+queues[1].len > 0 {
			return false
		}
	}
	return true
}

// checkQuiet asserts that neither side waits forever once an intact link has no messages in flight.
func (w *world) checkQuiet() error {
	p, c := &w.m[Parent], &w.m[Child]
	ended, _ := p.Ended()
	switch {
	case ended != (c.state == Done):
		return fmt.Errorf("parent ended: %v, child: %v", ended, c.state == Done)
	case (p.state == Idle) != (c.state == Idle):
		return fmt.Errorf("parent is %v, child %v", p.state, c.state)
	case p.asked && c.state != Done && c.cause == nil:
		return fmt.Errorf("the child was not told of the cancel")
	case p.asked && !w.mem[Parent].acked:
		return fmt.Errorf("the cancel was not acknowledged")
	case w.mem[Child].started && !p.asked && !w.mem[Parent].entered:
		return fmt.Errorf("the child has started, and the parent was not told")
	}
	for side := range Side(2) {
		m, peer := &w.m[side], &w.m[side.Peer()]
		if over, _ := m.AtEnd(); !over && (peer.state == Done || peer.stopped) {
			return fmt.Errorf("the %v's reader waits for a peer that has stopped", side)
		}
		if m.got != peer.sent && (side == Parent || m.state != Done) {
			return fmt.Errorf("the %v has %d of %d messages", side, m.got, peer.sent)
		}
		_, err := m.MaySend(Yield)
		if err == ErrNoCredit && w.mem[side.Peer()].waiting == 0 && m.cause == nil {
			return fmt.Errorf("the %v waits for credit, and its peer's reader has nothing to take", side)
		}
	}
	return nil
}

// explore walks every world that at most depth steps lead to, and returns how
// many there are.
func explore(t *testing.T, start *world, depth int, steps []step) int {
	t.Helper()
	type trail struct {
		from *trail
		step string
	}
	type visit struct {
		w   world
		how *trail
	}
	story := func(how *trail) (s string) {
		for ; how != nil; how = how.from {
			s = "\n\t" + how.step + s
		}
		return s
	}
	seen := map[string]struct{}{start.key(): {}}
	frontier := []visit{{w: *start}}
	for d := range depth {
		var next []visit
		for i := range frontier {
			w := frontier[i].w
			for _, step := range steps {
				if !step.do(&w) {
					continue // And has changed nothing.
				}
				if err := w.check(); err != nil {
					t.Fatalf("%v:%s", err, story(&trail{frontier[i].how, step.name}))
				}
				key := w.key()
				if _, known := seen[key]; !known {
					seen[key] = struct{}{}
					if d < depth-1 {
						next = append(next, visit{w, &trail{frontier[i].how, step.name}})
					}
				}
				w = frontier[i].w
			}
		}
		frontier = next
	}
	return len(seen)
}

// running is the world in which both tasks have begun.
func running(t *testing.T, buffer Buffer) *world {
	t.Helper()
	w := newWorld(buffer)
	if !w.send(Parent, Open, noCause) {
		t.Fatal("the parent may not open")
	}
	w.deliver(Parent, 1, 0, false)
	if !w.send(Child, Started, noCause) {
		t.Fatal("the child may not start")
	}
	w.deliver(Child, 0, 0, false)
	return w
}

var buffers = []Buffer{
	{Size: 1, Overrun: OverrunFails},
	{Size: 1, Overrun: OverrunDrops},
	{Size: 1, Overrun: OverrunBlocks},
	{Size: 2, Overrun: OverrunFails},
	{Size: 2, Overrun: OverrunDrops},
	{Size: 2, Overrun: OverrunBlocks},
}

// reach fails a test that has walked fewer worlds than it once did.
func reach(t *testing.T, worlds, least int) {
	t.Helper()
	t.Logf("%d worlds", worlds)
	if worlds < least {
		t.Errorf("only %d worlds, want %d: the check has lost its reach", worlds, least)
	}
}

// Section N, 6: every interleaving of two sides over a link that loses and
// repeats messages and delivers them in any order.
func TestPair_everyInterleaving(t *testing.T) {
	for _, buffer := range buffers[:numPolicies] {
		t.Run(buffer.Overrun.String(), func(t *testing.T) {
			t.Parallel()
			reach(t, explore(t, newWorld(buffer), 8, everything), 25_000)
		})
	}
}

// The same from where both tasks are up.
func TestPair_everyInterleavingOfAStream(t *testing.T) {
	testkit.SkipIfShort(t)
	for i, buffer := range buffers {
		t.Run(fmt.Sprintf("%v %d", buffer.Overrun, buffer.Size), func(t *testing.T) {
			t.Parallel()
			depth, least := 6, 30_000
			if i >= int(numPolicies) {
				depth, least = 5, 8000
			}
			reach(t, explore(t, running(t, buffer), depth, everything), least)
		})
	}
}

// Over a reliable link, neither side ever breaks the protocol or waits forever.
func TestPair_wholeLinkKeepsEverybodyGoing(t *testing.T) {
	testkit.SkipIfShort(t)
	for _, buffer := range buffers {
		t.Run(fmt.Sprintf("%v %d", buffer.Overrun, buffer.Size), func(t *testing.T) {
			t.Parallel()
			reach(t, explore(t, running(t, buffer), 8, slices.Concat(local, gentle)), 15_000)
		})
	}
}

// R13: the same with a parent that reads on after its cancel. It misses nothing that the child sends.
func TestPair_R13_lateReaderGetsEveryValue(t *testing.T) {
	testkit.SkipIfShort(t)
	for name, steps := range map[string][]step{"whole link": slices.Concat(local, gentle), "any link": everything} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := running(t, Buffer{Size: 1, Overrun: OverrunBlocks})
			w.m[Parent].ReadLate()
			w.send(Parent, Cancel, parentCause)
			sentLate := false
			watch := step{"nothing", func(w *world) bool {
				sentLate = sentLate || w.m[Child].state == Ending && w.m[Child].flow.sent == 2
				if w.m[Parent].flow.dropped > 0 {
					t.Fatal("the parent has dropped a value")
				}
				return false
			}}
			explore(t, w, 7, append(slices.Clip(steps), watch))
			if !sentLate {
				t.Error("a canceled child never sent more than its first credit")
			}
		})
	}
}

// R13: a parent that reads on enters its block even if its Cancel has crossed the child's Started.
func TestPair_R13_cancelCrossesTheStart(t *testing.T) {
	t.Parallel()
	w := newWorld(Buffer{Size: 1, Overrun: OverrunBlocks})
	w.m[Parent].ReadLate()
	w.send(Parent, Open, noCause)
	w.deliver(Parent, 1, 0, false)
	w.send(Child, Started, noCause)
	w.send(Parent, Cancel, parentCause)
	explore(t, w, 6, everything)
}

func TestPair_R13_onlyAStartedChildSendsLate(t *testing.T) {
	for _, tt := range []struct {
		script    []string
		readsLate bool
		want      bool
	}{
		{[]string{"p open", "c started"}, true, true},
		{[]string{"p open", "c started"}, false, false},
		{[]string{"p open", "c started", "c stop"}, true, false},
		{[]string{"p open"}, true, false},
		{[]string{"p call"}, true, false},
	} {
		p, c := pair(t, tt.script...)
		if tt.readsLate {
			p.ReadLate()
		}
		if _, err := c.Receive(send(t, p, Cancel)); err != nil {
			t.Fatal(err)
		}
		if _, err := c.MaySend(Yield); (err == nil) != tt.want {
			t.Errorf("%v, reads late: %v: the child's Yield gets %v", tt.script, tt.readsLate, err)
		}
		if _, err := p.MaySend(Yield); err == nil {
			t.Errorf("%v: the parent may send after its cancel", tt.script)
		}
	}
}
