package history

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
	"github.com/tandem-actors/tandem/transport"
)

// inGroup runs test in parallel with size registrars, r0 and so on, that have state directories.
func inGroup(t *testing.T, size int, test func(w *world, r []*registrar)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, memory: transport.NewMemory(), registrars: make(map[string]*registrar), size: size}
		var all []*registrar
		for i := range size {
			all = append(all, w.registrar(fmt.Sprint("r", i), t.TempDir()))
		}
		w.pass(2 * time.Second)
		test(w, all)
	})
}

// restart starts r again with its state directory.
func (w *world) restart(r *registrar) *registrar {
	return w.registrar(r.cfg.Self.Name, r.cfg.Store.Dir)
}

// tryLead returns a term of r, or nil if it gets none within wait.
func (w *world) tryLead(r *registrar, wait time.Duration) dispatch.Term {
	ctx, stop := context.WithTimeout(w.Context(), wait)
	defer stop()
	term, _ := r.queueStore().Lead(ctx)
	return term
}

func (w *world) lead(r *registrar) dispatch.Term {
	w.Helper()
	term := w.tryLead(r, time.Minute)
	if term == nil {
		w.Fatalf("%s gets no term", r.cfg.Self.Name)
	}
	return term
}

// isolate cuts r off from the others, in both directions.
func (w *world) isolate(r *registrar, others ...*registrar) {
	for _, other := range others {
		w.memory.Cut(r.bus, other.bus)
		w.memory.Cut(other.bus, r.bus)
	}
}

// join undoes isolate for two registrars.
func (w *world) join(a, b *registrar) {
	w.memory.Heal(a.bus, b.bus)
	w.memory.Heal(b.bus, a.bus)
}

// failWrite makes a transaction of r fail. Its store takes no writes for a second then.
func failWrite(r *registrar) {
	_ = r.store.Copied(r.done, strings.Repeat("too long for a key", 2<<10), store.Cursor{}, 0)
}

func isOver(term dispatch.Term) bool {
	select {
	case <-term.Done():
		return true
	default:
		return false
	}
}

func waitingRun() *store.Entry {
	id, now := identity.New(), store.FirstID(time.Now())
	copy(id[:6], now[:]) // New ids are never older than those of other bubbles.
	run := journal.Run{ID: id, By: "alice", State: journal.RunQueued, Since: time.Now(), Stored: true}
	return &store.Entry{Record: &journal.RunRecord{Run: run}, Source: store.FromReport, Waiting: &queue.Waiting{Request: []byte("secret")}}
}

// moved returns the next version of the run e, which is at a node with that name.
func moved(e *store.Entry, node string) *store.Entry {
	next, r := *e, *e.Record
	next.Record = &r
	r.Run.Node = identity.NodeID{Name: node, UUID: identity.New()}
	r.Run.Moves++
	return &next
}

func entries(all ...*store.Entry) []*store.Entry { return all }

// opened returns what Open yields.
func (w *world) opened(term dispatch.Term) map[identity.UUID]*store.Entry {
	w.Helper()
	all := make(map[identity.UUID]*store.Entry)
	w.check(term.Open(w.Context(), func(e *store.Entry) {
		if all[e.ID()] != nil {
			w.Errorf("Open yields %v twice", e.ID())
		}
		all[e.ID()] = e
	}))
	return all
}

// nodeOf returns the name of the node of e, "none" if there is no such run, or "held" for a waiting one on hold.
func nodeOf(e *store.Entry) string {
	switch {
	case e == nil:
		return "none"
	case e.Restored:
		return "held"
	}
	return e.Record.Run.Node.Name
}

func TestLead_E12_aLoneRegistrarLeadsAtOnce(t *testing.T) {
	inGroup(t, 1, func(w *world, r []*registrar) {
		var term dispatch.Term
		run, other := waitingRun(), waitingRun()
		if d := took(func() {
			term = w.lead(r[0])
			w.check(term.Commit(w.Context(), entries(run, other), nil))
			w.check(term.Commit(w.Context(), nil, entries(moved(run, "a"))))
			w.check(term.Commit(w.Context(), nil, nil))
		}); d > 0 || nodeOf(r[0].store.Get(run.ID())) != "a" {
			t.Errorf("after %v, the store has the run at %q", d, nodeOf(r[0].store.Get(run.ID())))
		}
		if d := took(func() { term = w.lead(w.restart(r[0])) }); d > 0 {
			t.Errorf("after a restart, it leads after %v", d)
		}
		if all := w.opened(term); nodeOf(all[run.ID()]) != "a" || nodeOf(all[other.ID()]) != "" || all[other.ID()].Waiting == nil {
			t.Errorf("the next term has %v", all)
		}
	})
}

func TestLead_E11_keepsTheQueueWhenOneRegistrarBecomesThree(t *testing.T) {
	inGroup(t, 1, func(w *world, r []*registrar) {
		term, run := w.lead(r[0]), waitingRun()
		w.check(term.Commit(w.Context(), entries(run), nil))
		w.mu.Lock()
		w.size = 3
		w.mu.Unlock()
		w.registrar("r1", "")
		next := w.lead(w.registrar("r2", ""))
		if got := nodeOf(w.opened(next)[run.ID()]); got != "" || !isOver(term) {
			t.Errorf("the run is %q, and the lone term is over: %v", got, isOver(term))
		}
	})
}

func TestCommit_E10_showsNoDecisionWithoutAMajority(t *testing.T) {
	inGroup(t, 3, func(w *world, r []*registrar) {
		term, run := w.lead(r[0]), waitingRun()
		w.check(term.Commit(w.Context(), entries(run), nil))
		w.isolate(r[0], r[1:]...)
		if term.Commit(w.Context(), nil, entries(moved(run, "a"))) == nil || !isOver(term) {
			t.Error("a term without a majority goes on")
		}
		next := w.lead(r[1])
		w.check(next.Commit(w.Context(), nil, entries(moved(run, "b"))))
		if got, err := next.Get(w.Context(), []identity.UUID{run.ID()}, true); err != nil || nodeOf(got[0]) != "b" {
			t.Errorf("Get = %v, %v", got, err)
		}
		r[0] = w.restart(r[0])
		w.pass(3 * time.Second)
		for _, r := range r {
			_, _, register := r.store.Election()
			if got := nodeOf(r.store.Get(run.ID())); got != "b" || register.Decisions != nil {
				t.Errorf("%s has the run at %q, and the register %+v", r.cfg.Self.Name, got, register)
			}
		}
	})
}

func TestLead_E7_findsWhatOnlyOneOtherRegistrarHas(t *testing.T) {
	inGroup(t, 3, func(w *world, r []*registrar) {
		term := w.lead(r[0])
		w.pass(time.Second)
		w.isolate(r[2], r[:2]...)
		w.pass(2500 * time.Millisecond) // It then stands at once, before its next round of copying.
		var runs, decisions []*store.Entry
		for range 3 { // The round and the register need several messages.
			run := waitingRun()
			run.Record.Args = make([]byte, 700<<10)
			runs, decisions = append(runs, run), append(decisions, moved(run, "a"))
		}
		early, late := waitingRun(), waitingRun()
		w.check(term.Commit(w.Context(), append(runs, early), nil))
		w.check(term.Commit(w.Context(), nil, entries(moved(early, "a"))))
		w.check(term.Commit(w.Context(), entries(late), decisions))
		term.Close()
		r[0].stop()
		w.join(r[1], r[2])
		all := w.opened(w.lead(r[2]))
		for _, e := range append(runs, early) {
			if got, listed := nodeOf(all[e.ID()]), nodeOf(r[1].store.Head(e.ID())); got != "a" || listed != "a" {
				t.Errorf("a decided run is at %q, and in the other store at %q", got, listed)
			}
		}
		if got := nodeOf(all[late.ID()]); got != "" {
			t.Errorf("the last fact is %q", got)
		}
	})
}

// Otherwise only the leader would have the decision, because the new round replaces the register that has it.
func TestLead_E7_passesOnTheDecisionsBeforeTheLastRound(t *testing.T) {
	inGroup(t, 3, func(w *world, r []*registrar) {
		term, run := w.lead(r[0]), waitingRun()
		w.isolate(r[2], r[:2]...)
		w.check(term.Commit(w.Context(), entries(run), entries(moved(run, "a"))))
		w.isolate(r[1], r[0])
		<-term.Done()
		term.Close()
		w.join(r[0], r[2])
		w.lead(r[0])
		if nodeOf(r[2].store.Get(run.ID())) != "a" {
			t.Errorf("the new follower has the run at %q", nodeOf(r[2].store.Get(run.ID())))
		}
	})
}

func TestCommit_E11_withoutEntriesFailsAfterALaterTerm(t *testing.T) {
	inGroup(t, 3, func(w *world, r []*registrar) {
		term := w.lead(r[0])
		release := w.holdWriter(r[0])
		w.check(term.Commit(w.Context(), nil, nil))
		release()
		w.isolate(r[0], r[1:]...)
		w.lead(r[1])
		if term.Commit(w.Context(), nil, nil) == nil {
			t.Error("an earlier term is confirmed")
		}
	})
}

func TestLead_E3_staysWithOneRegistrarUntilItCloses(t *testing.T) {
	inGroup(t, 3, func(w *world, r []*registrar) {
		term := w.lead(r[0])
		w.isolate(r[2], r[0])
		if w.tryLead(r[2], 20*time.Second) != nil || isOver(term) {
			t.Error("a registrar that is cut off has ended the term")
		}
		var next sync.WaitGroup
		next.Go(func() { w.tryLead(r[1], time.Minute) })
		w.pass(time.Second)
		if d := took(func() { term.Close(); next.Wait() }); d > 100*time.Millisecond {
			t.Errorf("the next term begins after %v", d)
		}
	})
}

func TestLead_beginsSoonAfterAllHaveRestarted(t *testing.T) {
	inGroup(t, 3, func(w *world, r []*registrar) {
		run := waitingRun()
		w.check(w.lead(r[0]).Commit(w.Context(), entries(run), entries(moved(run, "a"))))
		for _, r := range r {
			r.bus.Kill()
		}
		for _, r := range r {
			r.stop()
		}
		terms := make(chan dispatch.Term, len(r))
		var standing sync.WaitGroup
		defer standing.Wait()
		for _, r := range r {
			r = w.restart(r)
			standing.Go(func() { terms <- w.tryLead(r, 2*time.Second) })
		}
		begun := time.Now()
		for range r {
			term := <-terms
			if term == nil || time.Since(begun) > time.Second {
				break
			}
			got, err := term.Get(w.Context(), []identity.UUID{run.ID()}, false)
			if err != nil { // A higher candidate has outbid it.
				continue
			}
			if nodeOf(got[0]) != "a" {
				t.Errorf("the run is at %q", nodeOf(got[0]))
			}
			return
		}
		t.Errorf("no term within %v", time.Since(begun))
	})
}

func TestCommit_E1_countsOnlyWhatIsOnDisk(t *testing.T) {
	inGroup(t, 3, func(w *world, r []*registrar) {
		term := w.lead(r[0])
		w.pass(time.Second)
		for _, slow := range [][]*registrar{r[1:], r[:1]} {
			var releases []func()
			for _, r := range slow {
				releases = append(releases, w.holdWriter(r))
			}
			result := make(chan error, 1)
			var committing sync.WaitGroup
			committing.Go(func() { result <- term.Commit(w.Context(), entries(waitingRun()), nil) })
			w.pass(10 * time.Second)
			if len(result) > 0 {
				t.Error("Commit returns before the disks have written")
			}
			for _, release := range releases {
				release()
			}
			committing.Wait()
			w.check(<-result) // A slow disk ends no term.
		}
		failWrite(r[0])
		if term.Commit(w.Context(), entries(waitingRun()), nil) == nil || w.tryLead(r[0], 500*time.Millisecond) != nil {
			t.Error("a registrar leads that cannot write")
		}
		w.lead(r[1])
	})
}

func TestLead_E6_isNotHeldUpByACandidateThatHearsNothing(t *testing.T) {
	inGroup(t, 3, func(w *world, r []*registrar) {
		w.memory.Cut(r[1].bus, r[0].bus)
		w.memory.Cut(r[2].bus, r[0].bus)
		var deaf sync.WaitGroup
		defer deaf.Wait()
		deaf.Go(func() { w.tryLead(r[0], 20*time.Second) })
		w.pass(5 * time.Second)
		term := w.tryLead(r[1], 5*time.Second)
		if term == nil {
			t.Error("the others elect nobody")
			return
		}
		w.pass(20 * time.Second)
		if isOver(term) {
			t.Error("the candidate has ended their term")
		}
	})
}

func TestLead_E6_electsOneOfTwoThatWaitForAFrozenThird(t *testing.T) {
	inGroup(t, 3, func(w *world, r []*registrar) {
		w.isolate(r[2], r[:2]...)
		terms := make(chan dispatch.Term, 2)
		var standing sync.WaitGroup
		for _, r := range r[:2] {
			standing.Go(func() { terms <- w.tryLead(r, 10*time.Second) })
			w.pass(500 * time.Millisecond) // Each would outbid the other before that has its answers.
		}
		standing.Wait()
		if first, second := <-terms, <-terms; (first == nil) == (second == nil) {
			t.Error("want exactly one term")
		}
	})
}

func TestTerm_endsIfNobodyReadsChanged(t *testing.T) {
	inGroup(t, 1, func(w *world, r []*registrar) {
		term := w.lead(r[0])
		r[0].terms.Copied(slices.Repeat(entries(waitingRun()), cap(term.Changed())))
		wasOver := isOver(term)
		r[0].terms.Copied(entries(waitingRun()))
		if wasOver || !isOver(term) {
			t.Errorf("the term is over when Changed is full: %v, and when it overflows: %v", wasOver, isOver(term))
		}
	})
}

func TestTerm_idleSendsOnlyHeartbeats(t *testing.T) {
	inGroup(t, 3, func(w *world, r []*registrar) {
		run := waitingRun()
		w.check(w.lead(r[0]).Commit(w.Context(), entries(run), entries(moved(run, "a"))))
		w.pass(1100 * time.Millisecond)
		var messages atomic.Int64
		_, err := r[0].bus.Subscribe("tandem.*.reg.term.*", "", func(string, string, []byte) { messages.Add(1) })
		w.check(err)
		_, _, before := r[0].store.Election()
		w.tryLead(r[1], 10*time.Second)
		const want = 10 * 4 * 2 * 2 // Seconds, heartbeats, followers and directions.
		if _, _, after := r[0].store.Election(); messages.Load() != want || after.Round != before.Round {
			t.Errorf("%d messages, want %d; the rounds are %v and %v", messages.Load(), want, before.Round, after.Round)
		}
	})
}
