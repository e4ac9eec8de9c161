package manager

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

const (
	wideLimit   = 100
	longBacklog = 30 * wideLimit
)

// offerLongBacklog keeps an endpoint with a wide limit busy with runs of alice, and lets a few exchanges pass. The
// runs take from ms to ms+9 milliseconds, so that some end during each exchange and reserve their places again.
func (w *world) offerLongBacklog(perAnswer, ms int) *backlog {
	w.spawn(w.far, napper(new(atomic.Int64)).WithLimit(wideLimit))
	q := queue.ClientOf(w.far.Internal(door.Key{}).Journal())
	all := naps(longBacklog, ms)
	for i := range all {
		all[i] += i % 10
	}
	b := &backlog{Bus: q.Bus, waiting: map[string][]int{"alice": all}, forbidden: "alice", perAnswer: perAnswer}
	q.Bus = b
	w.offerRuns("alice", longBacklog, "nap")
	for got, _ := b.after(0); got.exchanges < 3; {
		got, _ = b.after(time.Millisecond)
	}
	return b
}

// waitingOf returns how many runs of owner wait in b.
func (b *backlog) waitingOf(owner string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.waiting[owner])
}

func TestWants_takeTurnsAtAFullAnswer(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ perAnswer, ofBob int }{
		"one run":        {32, 1},
		"two backlogs":   {32, longBacklog},
		"a whole limit":  {0, 1},
		"single answers": {1, 1},
	} {
		inWorld(t, Limits{}, func(w *world) {
			b := w.offerLongBacklog(c.perAnswer, 1)
			b.mu.Lock()
			b.waiting["bob"] = naps(c.ofBob, 1)
			b.mu.Unlock()
			before := b.waitingOf("alice")
			w.offerRuns("bob", c.ofBob, "nap")
			time.Sleep(100 * time.Millisecond)
			if alice, bob := before-b.waitingOf("alice"), c.ofBob-b.waitingOf("bob"); alice == 0 || bob < min(c.ofBob, alice/3+1) {
				w.Errorf("%s: alice has got %d runs, and bob %d", name, alice, bob)
			}
		})
	}
}

func TestCounter_letsDirectWorkPassABacklogThatFillsAWideLimit(t *testing.T) {
	t.Parallel()
	for name, work := range map[string]func(*world){
		"start": func(w *world) { w.start("nap", 1, runs.Forever) },
		"call": func(w *world) {
			_, err := cluster.Func[int, int]("nap").Call(w.Context(), w.actor, 1)
			w.must(err)
		},
	} {
		inWorld(t, Limits{}, func(w *world) {
			b := w.offerLongBacklog(0, 200)
			before := b.waitingOf("alice")
			work(w)
			if n := before - b.waitingOf("alice"); n > 3*wideLimit {
				w.Errorf("%d queued runs have gone before a direct %s", n, name)
			}
		})
	}
}
