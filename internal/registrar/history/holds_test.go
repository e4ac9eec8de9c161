package history

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

func TestLead_E8_holdsRunsOnlyIfDecisionsMayBeLost(t *testing.T) {
	inGroup(t, 3, func(w *world, r []*registrar) {
		term, run := w.lead(r[0]), waitingRun()
		w.check(term.Commit(w.Context(), entries(run), nil))
		for i := range 3 { // A rolling update without disks, in which the leader goes last.
			name := fmt.Sprint("r", (i+1)%3)
			r[(i+1)%3] = w.registrar(name, "")
			w.pass(150 * time.Millisecond)
		}
		if term = w.lead(r[1]); nodeOf(w.opened(term)[run.ID()]) != "" {
			t.Fatal("a rolling update has put the run on hold")
		}
		w.pass(2 * time.Second)
		w.isolate(r[0], r[1:]...)
		w.check(term.Commit(w.Context(), nil, entries(moved(run, "a"))))
		r[1].stop()
		r[2] = w.registrar("r2", "")
		term = w.lead(r[0])
		if got, other := nodeOf(w.opened(term)[run.ID()]), nodeOf(r[2].store.Get(run.ID())); got != "held" || other != "held" {
			t.Errorf("after both registrars with a decision are gone, the run is %q and %q", got, other)
		}
	})
}

func TestLead_E8_holdsTheRunsOfADamagedFile(t *testing.T) {
	inGroup(t, 1, func(w *world, r []*registrar) {
		run, dir := waitingRun(), r[0].cfg.Store.Dir
		w.check(w.lead(r[0]).Commit(w.Context(), entries(run), nil))
		r[0].stop()
		path := filepath.Join(dir, store.FileName)
		w.check(os.Rename(path, path+".damaged"))
		if got := nodeOf(w.opened(w.lead(w.restart(r[0])))[run.ID()]); got != "held" {
			t.Errorf("a salvaged run is %q", got)
		}
	})
}

func TestRestore_holdsRunsAtAllRegistrars(t *testing.T) {
	inGroup(t, 3, func(w *world, r []*registrar) {
		term, run := w.lead(r[0]), waitingRun()
		note := &store.Entry{Note: &store.Note{ID: identity.New(), Kind: store.NotePool, Data: []byte("pool")}}
		w.check(term.Commit(w.Context(), entries(run, note), nil))
		var backup bytes.Buffer
		w.check(r[0].Backup(w.Context(), &backup, ""))
		dir := w.TempDir()
		_, err := store.Restore(w.Context(), &backup, dir)
		w.check(err)
		restored := store.Open(store.Config{Dir: dir})
		if e, n := restored.Get(run.ID()), restored.Get(note.ID()); nodeOf(e) != "held" || string(e.Waiting.Request) != "secret" || string(n.Note.Data) != "pool" {
			t.Errorf("the backup has %+v and %+v", e, n)
		}
		w.check(restored.Close())
		r[2] = w.registrar("r2", dir)
		if id := <-term.Changed(); id != run.ID() {
			t.Errorf("Changed has %v", id)
		}
		w.pass(3 * time.Second)
		for _, r := range r {
			if got := nodeOf(r.store.Get(run.ID())); got != "held" {
				t.Errorf("%s has the run as %q", r.cfg.Self.Name, got)
			}
		}
	})
}

// withStale leaves the three registrars r without a term. The last one is stopped, and has a run as waiting whose end has
// expired at the others. All have the run old, which still waits.
func (w *world) withStale(r []*registrar) (ended, old *store.Entry) {
	w.stores = map[string]store.Config{"r0": {Age: time.Minute}, "r1": {Age: time.Minute}}
	r[0], r[1] = w.restart(r[0]), w.restart(r[1])
	term := w.lead(r[0])
	ended = waitingRun()
	old = waitingRun()
	w.check(term.Commit(w.Context(), entries(ended, old), nil))
	w.pass(3 * time.Second)
	r[2].stop()
	end := moved(ended, "a")
	end.Record.Run.State = journal.RunOK
	w.check(term.Commit(w.Context(), entries(end), nil))
	term.Close()
	w.pass(125 * time.Second)
	if r[0].store.Get(ended.ID()) != nil || r[1].store.Get(ended.ID()) != nil {
		w.Fatal("the end has not expired")
	}
	return ended, old
}

func TestLead_E13_holdsARunThatOnlyAStaleRegistrarHas(t *testing.T) {
	t.Parallel()
	for name, next := range map[string]func(w *world, r []*registrar) dispatch.Term{
		"it leads": func(w *world, r []*registrar) dispatch.Term { return w.lead(w.restart(r[2])) },
		"an empty one copies it": func(w *world, r []*registrar) dispatch.Term {
			w.restart(r[2])
			empty := w.registrar("r1", "")
			w.pass(2 * time.Second)
			r[0].stop()
			return w.lead(empty)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inGroup(t, 3, func(w *world, r []*registrar) {
				ended, old := w.withStale(r)
				if name != "it leads" { // The empty one must be sure of the last term.
					w.lead(r[0])
				}
				all := w.opened(next(w, r))
				if nodeOf(all[ended.ID()]) != "held" || nodeOf(all[old.ID()]) != "" {
					t.Errorf("the run that has ended is %q, and the one that waits %q", nodeOf(all[ended.ID()]), nodeOf(all[old.ID()]))
				}
			})
		})
	}
}

func TestAnswerPeer_givesRequestsOnlyToCopiesOfThisRelease(t *testing.T) {
	inGroup(t, 1, func(w *world, r []*registrar) {
		run, note := waitingRun(), &store.Entry{Note: &store.Note{ID: identity.New(), Kind: store.NotePool}}
		w.check(r[0].store.Write(w.Context(), entries(run, note)))
		ask := func(q peerQuestion) (f found, hasSecret bool) {
			data, err := r[0].bus.Request(w.Context(), r[0].subject(r[0].cfg.Self.ID), store.Marshal(q))
			w.check(err)
			w.check(store.Unmarshal(data, &f))
			return f, bytes.Contains(data, run.Waiting.Request)
		}
		ids := []identity.UUID{run.ID(), note.ID()}
		if f, hasSecret := ask(peerQuestion{Get: ids, HasQueue: true}); len(f.Entries) != 2 || !hasSecret {
			t.Errorf("a copy gets %v", f.Entries)
		}
		for _, q := range []peerQuestion{{Get: ids}, {Whole: run.ID().String()}} {
			if f, _ := ask(q); len(f.Entries) > 0 {
				t.Errorf("an earlier release gets %v", f.Entries)
			}
		}
		f, hasSecret := ask(peerQuestion{Runs: &journal.RunQuery{Limit: 1}, Has: []store.Change{{ID: run.ID()}}, HasQueue: true})
		if len(f.Entries) != 1 || len(f.Later) != 1 || hasSecret {
			t.Errorf("a list has %v and %v, with the request: %v", f.Entries, f.Later, hasSecret)
		}
	})
}

func TestHasOldPeer_holdsWhileOneAnswersWithoutAQueue(t *testing.T) {
	inGroup(t, 3, func(w *world, r []*registrar) {
		got := []bool{r[0].hasOldPeer()}
		r[2].serving[0]()
		_, err := r[2].bus.Subscribe(r[2].subject(r[2].cfg.Self.ID), "", func(_, reply string, _ []byte) {
			_ = r[2].bus.Publish(reply, "", store.Marshal(found{Reach: 1}))
		})
		w.check(err)
		w.pass(2 * time.Second)
		got = append(got, r[0].hasOldPeer())
		w.restart(r[2])
		w.pass(2 * time.Second)
		if got = append(got, r[0].hasOldPeer()); !slices.Equal(got, []bool{false, true, false}) {
			t.Errorf("before, with and after an old registrar: %v", got)
		}
	})
}

func TestLead_withTheFileOfARelease(t *testing.T) {
	inGroup(t, 1, func(w *world, _ []*registrar) {
		packed, err := os.ReadFile("store/testdata/8bfb7bc.db.gz")
		w.check(err)
		reader, err := gzip.NewReader(bytes.NewReader(packed))
		w.check(err)
		data, err := io.ReadAll(reader)
		w.check(err)
		dir, run := w.TempDir(), waitingRun()
		w.check(os.WriteFile(filepath.Join(dir, store.FileName), data, 0o600))
		r := w.registrar("r0", dir)
		w.check(w.lead(r).Commit(w.Context(), entries(run), nil))
		r = w.restart(r)
		all, _ := r.store.Runs(journal.RunQuery{Limit: 10}, func(*store.Entry) bool { return true })
		if got := nodeOf(w.opened(w.lead(r))[run.ID()]); got != "" || len(all) != 6 || r.Status().Problem != nil {
			t.Errorf("the new run is %q among %d, with the problem %v", got, len(all), r.Status().Problem)
		}
	})
}

func TestCopyOf_keepsTheStateOfAQueuedRunWithADamagedBody(t *testing.T) {
	inGroup(t, 1, func(w *world, r []*registrar) {
		run := waitingRun()
		run.Record.Args = []byte("an argument that will be damaged")
		w.check(r[0].store.Write(w.Context(), entries(run)))
		r[0].stop()
		path := filepath.Join(r[0].cfg.Store.Dir, store.FileName)
		data, err := os.ReadFile(path)
		w.check(err)
		w.check(os.WriteFile(path, bytes.ReplaceAll(data, []byte("will be"), []byte("is very")), 0o600))
		cut := w.restart(r[0]).store.Get(run.ID())
		if e := copyOf(cut, true); !cut.IsCut() || e == nil || e.Waiting == nil || e.Version() >= run.Version() {
			t.Errorf("the copy of %+v is %+v", cut, e)
		}
	})
}
