package topic

import (
	"strings"
	"testing"
	"time"
)

// publishAs publishes as the term of a name that has this fence.
func (n *testNode) publishAs(name string, fence uint64, text string) {
	h := n.hub()
	h.mu.Lock()
	defer h.mu.Unlock()
	p, err := h.publisherOf(n.w.Context(), news, sports)
	n.w.must(err)
	p.used = time.Now()
	for _, r := range p.routes[sports] {
		r.feed.push(r, &payload{data: []byte(text), author: author{hashOf(name), fence}})
	}
}

// inSuccession starts two publishers and a reader, which has had a value of the name x from a, and one of y from b.
func inSuccession(t *testing.T, f func(w world, a, b, reader *testNode, expect func(time.Duration, ...string))) {
	inWorld(t, func(w world) {
		a, b := w.node("a"), w.node("b")
		reader := w.node("reader")
		expect := reader.read()
		a.publishAs("x", 1, "first")
		b.publishAs("y", 1, "first")
		expect(time.Second, "first first")
		f(w, a, b, reader, expect)
	})
}

func TestSuccession_successorDoesNotOvertake(t *testing.T) {
	inSuccession(t, func(w world, a, b, reader *testNode, expect func(time.Duration, ...string)) {
		w.delay(a.bus, reader.bus, silenceWait/4)
		a.publishAs("x", 1, "old")
		b.publishAs("x", 2, "new")
		expect(silenceWait, "old new")
	})
}

func TestSuccession_valueThatComesTooLateCountsAsMissed(t *testing.T) {
	inSuccession(t, func(w world, a, b, reader *testNode, expect func(time.Duration, ...string)) {
		w.Cut(a.bus, reader.bus)
		a.publishAs("x", 1, "old")
		b.publishAs("x", 2, "new")
		expect(silenceWait+time.Second, "-0 new")
		w.Heal(a.bus, reader.bus)
		expect(doubtAfter, "-1")
	})
}

func TestSuccession_nodesThatSwapNamesDoNotWaitForEachOther(t *testing.T) {
	inSuccession(t, func(w world, a, b, reader *testNode, expect func(time.Duration, ...string)) {
		w.delay(a.bus, reader.bus, silenceWait/10)
		w.delay(b.bus, reader.bus, silenceWait/10)
		a.publishAs("y", 2, "y")
		b.publishAs("x", 2, "x")
		expect(silenceWait/2, "x y", "y x")
	})
}

func TestSuccession_manyMovesShareTheirWait(t *testing.T) {
	inSuccession(t, func(w world, a, b, reader *testNode, expect func(time.Duration, ...string)) {
		const trip = 100 * time.Millisecond
		names := strings.Split("cdefghijklmn", "")
		for _, name := range names {
			a.publishAs(name, 1, name)
		}
		expect(time.Second, strings.Join(names, " "))
		w.delay(a.bus, reader.bus, trip)
		for _, name := range names {
			b.publishAs(name, 2, name)
		}
		expect(3*trip, strings.Join(names, " "))
	})
}

// The fences of a cluster go back when a wrong clock is corrected.
func TestSuccession_lowerFenceCountsAgainLongAfterTheHigherBegan(t *testing.T) {
	inSuccession(t, func(_ world, a, b, reader *testNode, expect func(time.Duration, ...string)) {
		a.publishAs("x", 9, "high")
		expect(time.Second, "high")
		h := reader.hub()
		age := func(d time.Duration) { // To let that much time pass would cost thousands of heartbeats.
			h.mu.Lock()
			defer h.mu.Unlock()
			holders := h.readers[news].keys[sports].holders
			x := holders[hashOf("x")]
			x.since = x.since.Add(-d)
			holders[hashOf("x")] = x
		}
		age(idleTimeout / 2)
		a.publishAs("x", 9, "high")
		b.publishAs("x", 2, "low")
		expect(time.Second, "high -1", "-1 high")
		age(idleTimeout / 2)
		b.publishAs("x", 2, "low")
		expect(time.Second, "low")
	})
}
