package manager

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/process"
)

// A backlog is a dispatcher with runs that sleep. It gives each out once, and takes 4 ms to answer.
type backlog struct {
	journal.Bus
	begun atomic.Int64
	spec  *job.Spec // If not nil, all runs do this instead.

	needsOption bool          // Only an endpoint that turns prefetch on gets it.
	perAnswer   int           // If not zero, the most runs in one answer.
	latency     time.Duration // What each answer takes in addition.

	mu        sync.Mutex       // Guards what follows.
	waiting   map[string][]int // The milliseconds of each owner's runs. A negative one fails.
	forbidden string           // The owner whose runs allow no prefetch.
	last      journal.Run      // The latest to be assigned.
	counts    backlogCounts
}

type backlogCounts struct{ exchanges, wants, assigned, prefetched, returned, ended int }

func (b *backlog) Request(_ context.Context, _ string, data []byte) ([]byte, error) {
	time.Sleep(4*time.Millisecond + b.latency)
	a := queue.Answer{}
	r, _, err := queue.DecodeRequest(data)
	if x, ok := r.(*queue.Exchange); ok {
		b.exchange(x, &a)
	}
	if add, ok := r.(*queue.Add); ok {
		a.Run = added(add)
	}
	return queue.Marshal(a), err
}

func (b *backlog) exchange(x *queue.Exchange, a *queue.Answer) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.counts.exchanges++
	b.counts.wants += len(x.Wants)
	b.counts.returned += len(x.Returned)
	b.counts.ended += len(x.Ended)
	for i, want := range x.Wants {
		owner := want.Subqueue.Owner
		n := min(want.Workers+want.Prefetch, len(b.waiting[owner]))
		if b.perAnswer > 0 {
			n = min(n, b.perAnswer-len(a.Assigned))
		}
		for _, ms := range b.waiting[owner][:n] {
			spec := job.Spec{Endpoint: "nap", Arg: []byte(strconv.Itoa(ms)), Unattended: runs.Forever}
			if b.spec != nil {
				spec = *b.spec
			}
			b.last = journal.Run{ID: identity.New(), By: owner, Node: x.Node, State: journal.RunQueued, Since: time.Now(), Moves: 1}
			waiting := queue.Waiting{Endpoint: spec.Wanted(), Request: queue.Marshal(runs.StoredRequest{Spec: spec})}
			option := want.Defaults[waiting.Endpoint].Prefetch
			isAllowed := !b.needsOption || option != nil && *option
			a.Assigned = append(a.Assigned, queue.Assignment{Want: i, Run: b.last, Waiting: waiting, MayPrefetch: isAllowed && owner != b.forbidden})
		}
		b.counts.assigned += n
		b.counts.prefetched += max(0, n-want.Workers)
		b.waiting[owner] = b.waiting[owner][n:]
		a.Left = append(a.Left, len(b.waiting[owner]))
	}
}

// after returns the counts and the latest run after some time.
func (b *backlog) after(d time.Duration) (backlogCounts, journal.Run) {
	time.Sleep(d)
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.counts, b.last
}

// offerBacklog offers the runs of b to an endpoint with the limit 1, and waits for the first to begin.
func (w *world) offerBacklog(b *backlog) *backlog {
	var working atomic.Int64
	w.spawn(w.far, cluster.Func[int, int]("nap").Serve(func(ctx context.Context, ms int) (int, error) {
		b.begun.Add(1)
		defer working.Add(-1)
		if working.Add(1) > 1 {
			w.Error("two runs work at once")
		}
		if ms < 0 {
			time.Sleep(time.Duration(-ms) * time.Millisecond)
			return 0, errors.New("broken")
		}
		return ms, pause(ctx, time.Duration(ms)*time.Millisecond)
	}).WithLimit(1))
	q := queue.ClientOf(w.far.Internal(door.Key{}).Journal())
	b.Bus, q.Bus = q.Bus, b
	for owner, all := range maps.Clone(b.waiting) {
		w.offerRuns(owner, len(all), "nap")
	}
	for end := time.Now().Add(offerLasts); b.begun.Load() == 0 && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
	return b
}

func naps(n, ms int) []int { return slices.Repeat([]int{ms}, n) }

func TestPrefetch_R18_onlyShortSuccessesShareExchanges(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		naps      []int
		forbidden string
		limits    Limits
		latency   time.Duration
		want      bool
	}{
		"short":             {naps: naps(100, 1), want: true},
		"long":              {naps: naps(5, 150)},
		"failing":           {naps: naps(5, -1)},
		"not allowed":       {naps: naps(5, 1), forbidden: "alice"},
		"a slow dispatcher": {naps: naps(5, 1), latency: queue.PrefetchTimeout / 2},
		"no room":           {naps: naps(5, 1), limits: Limits{OwnerRuns: 1}},
	} {
		inWorld(t, c.limits, func(w *world) {
			got, _ := w.offerBacklog(&backlog{waiting: map[string][]int{"alice": c.naps}, forbidden: c.forbidden, latency: c.latency}).after(3 * time.Second)
			if got.ended != len(c.naps) || (got.prefetched > 0) != c.want || (got.exchanges < got.ended/2) != c.want {
				w.Errorf("%s: got %+v, want %d ends, and a prefetch: %t", name, got, len(c.naps), c.want)
			}
		}, WithVirtualTime())
	}
}

// behindLongRun calls f while the sixth run works for two seconds, and so many prefetched runs wait for its slot.
func behindLongRun(t *testing.T, f func(w *world, b *backlog, waiting int)) {
	inWorld(t, Limits{}, func(w *world) {
		b := w.offerBacklog(&backlog{waiting: map[string][]int{"alice": slices.Concat(naps(5, 10), naps(1, 2000), naps(2, 10))}})
		got, _ := b.after(150 * time.Millisecond)
		if got.assigned != 8 || b.begun.Load() != 6 {
			w.Fatalf("got %+v and %d begins, want 8 runs of which 6 have begun", got, b.begun.Load())
		}
		f(w, b, 2)
	}, WithVirtualTime())
}

func TestPrefetch_R18_returnsRunsUnbegun(t *testing.T) {
	t.Parallel()
	for name, cause := range map[string]func(*world){
		"a long wait": func(*world) { time.Sleep(queue.PrefetchTimeout) },
		"a recall":    func(w *world) { w.notify(queue.Notice{Recalls: []queue.Subqueue{{Actor: "math", Owner: "alice"}}}) },
		"a drain":     func(w *world) { w.manager.StopTaking() },
		"a stop":      func(w *world) { w.manager.CancelAll(errors.New("maintenance")) },
	} {
		behindLongRun(t, func(w *world, b *backlog, waiting int) {
			cause(w)
			if got, _ := b.after(50 * time.Millisecond); got.returned != waiting {
				w.Errorf("after %s: got %+v, want %d returns", name, got, waiting)
			}
			if got, _ := b.after(3 * time.Second); got.ended != 6 || b.begun.Load() != 6 {
				w.Errorf("after %s: got %+v and %d begins, want 6 begins and ends", name, got, b.begun.Load())
			}
		})
	}
}

func TestPrefetch_R18_noRunOvertakesOneThatHasWaitedTooLong(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		b := w.offerBacklog(&backlog{waiting: map[string][]int{"alice": slices.Concat(naps(12, 10), naps(1, 2000), naps(20, 10))}})
		var got backlogCounts
		for range 1000 {
			if got, _ = b.after(time.Millisecond); got.returned > 0 {
				break
			}
		}
		if got.returned < 2 || got.returned != got.assigned-13 {
			w.Errorf("got %+v, want all runs behind the 13th to return at once", got)
		}
	}, WithVirtualTime())
}

func TestPrefetch_R18_returnsRunsAfterRepeatedFailures(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		b := w.offerBacklog(&backlog{waiting: map[string][]int{"alice": slices.Concat(naps(10, 10), naps(6, -10))}})
		if got, _ := b.after(time.Second); got.returned == 0 || got.ended+got.returned != 16 {
			w.Errorf("got %+v, want some returns, and ends for the rest of 16 runs", got)
		}
	}, WithVirtualTime())
}

func TestPrefetch_R18_cancelNeedsNoWorker(t *testing.T) {
	t.Parallel()
	behindLongRun(t, func(w *world, b *backlog, waiting int) {
		_, last := b.after(0)
		if run, err := runs.CancelRun.Call(w.as("bob"), w.service(), runs.Cancellation{ID: last.ID, Reason: "enough"}); err != nil || run.Verdict() != "canceled by bob@near: enough" {
			w.Errorf("the run is %q, %v", run.Verdict(), err)
		}
		if got, _ := b.after(50 * time.Millisecond); got.returned > 0 {
			w.Errorf("the cancel has recalled other runs: %+v", got)
		}
		if got, _ := b.after(3 * time.Second); got.returned != waiting-1 || b.begun.Load() != 6 {
			w.Errorf("got %+v and %d begins, want %d returns and 6 begins", got, b.begun.Load(), waiting-1)
		}
	})
}

func TestPrefetch_R18_ownersTakeTurns(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		b := w.offerBacklog(&backlog{waiting: map[string][]int{"alice": naps(40, 10), "bob": naps(10, 10)}, forbidden: "bob"})
		got, _ := b.after(400 * time.Millisecond)
		b.mu.Lock()
		defer b.mu.Unlock()
		if left := len(b.waiting["bob"]); left > 0 || got.prefetched == 0 {
			w.Errorf("got %+v, and %d runs of bob wait; want a prefetch, and none", got, left)
		}
	}, WithVirtualTime())
}

// Timers stand still while a machine sleeps, and the run may have been canceled meanwhile.
func TestPrefetch_R18_beginsNoRunAfterASleepOfTheMachine(t *testing.T) {
	t.Parallel()
	clock := new(shim)
	inWorld(t, Limits{}, func(w *world) {
		b := w.offerBacklog(&backlog{waiting: map[string][]int{"alice": slices.Concat(naps(5, 10), naps(1, 300), naps(2, 10))}})
		b.after(150 * time.Millisecond)
		clock.slept.Store(int64(time.Hour))
		if got, _ := b.after(time.Second); got.returned != 2 || b.begun.Load() != 6 {
			w.Errorf("got %+v and %d begins, want 2 returns and 6 begins", got, b.begun.Load())
		}
	}, func(m *Manager) { m.now = clock.now })
}

func TestPrefetch_asksNoEmptyQueue(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		if got, _ := w.offerBacklog(&backlog{waiting: map[string][]int{"alice": naps(1, 1)}}).after(time.Second); got.ended != 1 || got.wants != 1 {
			w.Errorf("got %+v, want one end and one want", got)
		}
	}, WithVirtualTime())
}

func TestPrefetch_R18_leavesRoomToOthersHoweverManyRunsOfOneOwnerEnd(t *testing.T) {
	t.Parallel()
	const each = 4
	inWorld(t, Limits{Runs: 4 * each}, func(w *world) { // Half of that is for prefetched runs.
		c := w.manager.consumer
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, owner := range []string{"alice", "bob"} {
			s := &reserver{consumer: c, key: offerKey{Subqueue: queue.Subqueue{Owner: owner}}, actor: w.actor, offer: queue.Offer{Runs: 100}}
			s.prefetched.successes = slices.Repeat([]process.Instant{c.now()}, each)
			c.reservers[s.key] = s
			c.ended = append(c.ended, slices.Repeat([]ended{{reserver: s}}, each)...)
		}
		req := &request{Exchange: queue.Exchange{Ended: make([]journal.RunRecord, len(c.ended))}}
		c.prefetch.addWants(req)
		c.ended = nil
		clear(c.reservers)
		got := make(map[string]int)
		for _, want := range req.Wants {
			got[want.Subqueue.Owner] = want.Prefetch
		}
		if got["alice"] != each || got["bob"] != each {
			w.Errorf("the node asks for %v, want %d runs of each owner", got, each)
		}
	}, WithVirtualTime())
}

// The run may return to the queue, and its sender would then wait forever.
func TestSend_isRefusedAtOnceByAPrefetchedFunction(t *testing.T) {
	t.Parallel()
	behindLongRun(t, func(w *world, b *backlog, _ int) {
		_, last := b.after(0)
		ctx, stop := context.WithTimeout(w.Context(), 50*time.Millisecond)
		defer stop()
		if isTaken, err := runs.SendToRun.Call(ctx, w.service(), runs.InputRequest{ID: last.ID, Input: job.Input{End: true}}); isTaken || err != nil {
			w.Errorf("the answer is %t, %v; want false at once", isTaken, err)
		}
	})
}
