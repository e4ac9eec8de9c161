package history

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// resize sets how many registrars all know of. With zero, they count only the live ones, as after stops in order.
func (w *world) resize(size int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.size = size
}

// regroup changes what the registrars that start from now on know about the others.
func (w *world) regroup(change func(*Group)) {
	w.configure = func(cfg *Config) {
		group := cfg.Group
		cfg.Group = func() Group {
			g := group()
			change(&g)
			return g
		}
	}
}

// unserved adds a registrar to the group that no message reaches.
func unserved(hasVersion bool) func(*Group) {
	other := Registrar{Name: "unserved", ID: identity.New()}
	return func(g *Group) {
		g.Others = append(g.Others, other)
		if !hasVersion {
			g.Unversioned = append(g.Unversioned, other.ID)
		}
	}
}

func TestLead_E14_countsRegistrarsThatHaveStoppedInOrder(t *testing.T) {
	inGroup(t, 3, func(w *world, r []*registrar) {
		w.resize(0)
		term, run := w.lead(r[0]), waitingRun()
		w.check(term.Commit(w.Context(), entries(run), nil))
		r[2].stop()
		w.pass(time.Second)
		w.check(term.Commit(w.Context(), nil, nil))
		w.check(r[0].Status().Problem)
		r[1].stop()
		<-term.Done()
		term.Close()

		var log bytes.Buffer
		w.stores = map[string]store.Config{"r0": {Logger: slog.New(slog.NewTextHandler(&log, nil))}}
		if r[0] = w.restart(r[0]); w.tryLead(r[0], 15*time.Second) != nil {
			t.Fatal("one of three leads alone")
		}
		if r[0].Status().IsWarning {
			t.Error("a queue without a majority is a warning, want a fault")
		}
		problem := fmt.Sprint(r[0].Status().Problem)
		r[0].stop()
		if !strings.Contains(problem, "--voters 1") || strings.Count(log.String(), problem) != 1 {
			t.Errorf("the problem is %q, and the log has %s", problem, &log)
		}

		w.regroup(func(g *Group) { g.IsSet = true })
		r[0] = w.restart(r[0])
		if got := nodeOf(w.opened(w.lead(r[0]))[run.ID()]); got != "held" || r[0].Status().Problem != nil {
			t.Errorf("with a lower number, the run is %q, and the problem is %v", got, r[0].Status().Problem)
		}
	})
}

func TestLead_E14_holdsNothingInRollingUpdates(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ hasDisks, surges, isSet bool }{
		"with disks": {hasDisks: true}, "with new names": {}, "with a surge": {surges: true}, "with a surge and a number": {surges: true, isSet: true},
	} {
		t.Run(name, func(t *testing.T) {
			inGroup(t, 0, func(w *world, _ []*registrar) {
				w.regroup(func(g *Group) {
					g.IsSet = c.isSet
					if c.isSet {
						g.Size = 3
					}
				})
				r := []*registrar{w.registrar("r0", t.TempDir()), w.registrar("r1", t.TempDir()), w.registrar("r2", t.TempDir())}
				w.pass(2 * time.Second)
				term, run := w.lead(r[0]), waitingRun()
				w.check(term.Commit(w.Context(), entries(run), nil))
				leadAt := func(r *registrar) {
					w.Helper()
					w.pass(2 * time.Second)
					term.Close()
					if term = w.lead(r); nodeOf(w.opened(term)[run.ID()]) != "" {
						w.Fatalf("%s has the run as %q", r.cfg.Self.Name, nodeOf(w.opened(term)[run.ID()]))
					}
					w.pass(2 * time.Second)
				}
				for i, old := range r {
					if !c.surges {
						old.stop()
						leadAt(r[(i+1)%3])
					}
					if c.hasDisks {
						r[i] = w.restart(old)
					} else {
						r[i] = w.registrar(fmt.Sprint("new", i), "")
					}
					leadAt(r[i])
					if c.surges {
						old.stop()
						leadAt(r[i])
					}
				}
			})
		})
	}
}

func TestLead_E14_countsRegistrarsThatItCannotReach(t *testing.T) {
	inGroup(t, 0, func(w *world, _ []*registrar) {
		w.regroup(unserved(false))
		if w.tryLead(w.registrar("r0", ""), 15*time.Second) != nil {
			t.Error("one of two leads alone")
		}
	})
}

func TestLead_E15_leavesNoDecisionOfALoneTermOnOneDisk(t *testing.T) {
	inGroup(t, 1, func(w *world, r []*registrar) {
		term, run := w.lead(r[0]), waitingRun()
		w.check(term.Commit(w.Context(), entries(run), nil))
		term.Close()
		w.resize(3)
		r = append(r, w.registrar("r1", ""), w.registrar("r2", ""))
		w.pass(2300 * time.Millisecond)
		w.check(r[0].store.Write(w.Context(), entries(moved(run, "a")))) // As a lone term does, between two rounds of copying.
		w.lead(r[0])
		r[0].stop()
		if got := nodeOf(w.opened(w.lead(r[1]))[run.ID()]); got == "" || nodeOf(r[1].store.Get(run.ID())) == "" {
			t.Error("a run that was assigned waits again")
		}
	})
}

func TestLead_E8_waitsForTheOnlyRegistrarThatRemembers(t *testing.T) {
	inGroup(t, 1, func(w *world, r []*registrar) {
		run := waitingRun()
		w.check(w.lead(r[0]).Commit(w.Context(), entries(run), nil))
		w.resize(3)
		r = append(r, w.registrar("r1", ""), w.registrar("r2", t.TempDir()))
		w.pass(2 * time.Second)
		r[0].stop()
		var standing sync.WaitGroup
		defer standing.Wait()
		standing.Go(func() { w.tryLead(r[1], time.Minute) })
		w.pass(5 * time.Second)
		r[2].stop() // The time without a majority does not count.
		w.pass(10 * time.Second)
		w.restart(r[2])
		w.pass(5 * time.Second)
		w.restart(r[0])
		standing.Wait()
		if got := nodeOf(r[1].store.Get(run.ID())); got != "" || !leads(r[1]) {
			t.Errorf("the run is %q, and there is a term: %v", got, leads(r[1]))
		}
	})
}

func TestHasOldPeer_needsARegistrarWithoutAVersion(t *testing.T) {
	inGroup(t, 0, func(w *world, _ []*registrar) {
		for _, hasVersion := range []bool{true, false} {
			w.regroup(unserved(hasVersion))
			r := w.registrar("r0", "")
			w.pass(5 * time.Second)
			if r.hasOldPeer() == hasVersion || (r.peers.state().voters == 2) != hasVersion {
				t.Errorf("with a version: %v, old: %v, voters on keys: %d", hasVersion, r.hasOldPeer(), r.peers.state().voters)
			}
		}
	})
}
