package history

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/registrar/outcomes"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
	"github.com/tandem-actors/tandem/transport"
)

// reportsOfARun returns all that registrars hear of one run that fails after it was declared lost.
func reportsOfARun() []*store.Entry {
	run := journal.Run{ID: identity.New(), Node: nodeA, State: journal.RunRunning}
	open := reportOf(run)
	run.State, run.Ended = journal.RunFailed, time.Now()
	return []*store.Entry{open, open.Lose(time.Now(), "is gone"), partialEntry(run, store.FromList), reportOf(run), reportOf(run)}
}

func TestEnds_countOnceInThreeFiles(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		var ends atomic.Int64
		w.configure = func(c *Config) { c.Store.OnEnd = func(*journal.Run) { ends.Add(1) } }
		removed := journal.Run{ID: identity.New(), Node: nodeA, State: journal.RunOK, Ended: time.Now().Add(-2 * time.Hour)}
		reports := []*store.Entry{partialEntry(removed, store.FromList)}
		for want := int64(1); want <= 2; want++ {
			for _, name := range names {
				w.registrar(name, w.TempDir())
				w.pass(time.Minute)
			}
			reports = append(reports, reportsOfARun()...)
			for _, e := range reports {
				for _, name := range names {
					w.check(w.named(name).entries.Write(w.Context(), []*store.Entry{e}))
				}
			}
			w.pass(time.Second)
			if got := ends.Load(); got != want {
				w.Fatalf("the registrars have counted %d ends, want %d", got, want)
			}
		}
	})
}

func TestEnds_justBeforeAStopCountAsFailuresInARow(t *testing.T) {
	t.Parallel()
	for name, add := range map[string]func(*world, Store, []*store.Entry){
		"buffered":  func(_ *world, s Store, end []*store.Entry) { s.Put(end, nil) },
		"committed": func(w *world, s Store, end []*store.Entry) { w.check(s.Write(w.Context(), end)) },
	} {
		synctest.Test(t, func(t *testing.T) {
			w := &world{T: t, memory: transport.NewMemory(), registrars: make(map[string]*registrar), size: 1, hasQueue: true}
			w.configure = func(c *Config) {
				c.Outcomes = outcomes.NewMeter()
				c.Store.OnEnd = c.Outcomes.Count
			}
			dir := t.TempDir()
			for failures := range 4 {
				r := w.registrar("r0", dir)
				w.pass(5 * time.Second)
				if got, err := r.FailingFunctions(t.Context()); err != nil || len(got) != failures/3 {
					t.Errorf("after %d %s failures, these functions keep failing: %v, %v", failures, name, got, err)
				}
				add(w, r.entries, []*store.Entry{reportOf(journal.Run{ID: identity.New(), Node: nodeA, State: journal.RunFailed, Ended: time.Now()})})
			}
		})
	}
}

func TestEnds_countOnceInADatabase(t *testing.T) {
	t.Parallel()
	var ends atomic.Int64
	url, cfg := pgtest.URL(t), postgres.Config{OnEnd: func(*journal.Run) { ends.Add(1) }}
	a := subject{t, openDatabase(t, url, cfg)}
	defer a.Close()
	term := sure[dispatch.LeaderTerm](t)(a.Lead(t.Context()))
	defer term.Close()
	b := subject{t, openDatabase(t, url, cfg)}
	defer b.Close()
	const runs = 10
	for i := range runs {
		for _, e := range reportsOfARun()[i%5:] {
			var writing sync.WaitGroup
			for _, s := range []subject{a, b} {
				writing.Go(func() { s.want("the write", s.Write(t.Context(), []*store.Entry{e}), nil) })
			}
			a.want("the commit", term.Commit(t.Context(), []*store.Entry{e}), nil)
			writing.Wait()
		}
	}
	a.want("the ends", ends.Load(), int64(runs))
}
