package history

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

func TestCopy_mendsDamage(t *testing.T) {
	for name, harm := range map[string]func([]byte) []byte{
		"records": func(file []byte) []byte { return bytes.ReplaceAll(file, []byte("needle"), []byte("noodle")) },
		"results": func(file []byte) []byte { return bytes.ReplaceAll(file, []byte("4242"), []byte("4343")) },
		"all":     func(file []byte) []byte { return make([]byte, len(file)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			inWorld(t, func(w *world) {
				r := w.registrar("r0", dir)
				var runs []*store.Entry
				for range 20 {
					run := journal.Run{ID: identity.New(), State: journal.RunOK, Label: "needle"}
					runs = append(runs, &store.Entry{Record: &journal.RunRecord{Run: run, Result: []byte("4242")}, Source: store.FromReport})
				}
				w.check(w.named("r1").store.Write(w.Context(), runs))
				w.pass(3 * time.Second)
				r.stop()
				file, err := os.ReadFile(filepath.Join(dir, store.FileName))
				w.check(err)
				w.check(os.WriteFile(filepath.Join(dir, store.FileName), harm(file), 0o600))
				r = w.registrar("r0", dir)
				w.pass(2 * mendEvery)
				for _, e := range runs {
					if got := r.store.Get(e.ID()); got == nil || string(got.Record.Result) != "4242" {
						w.Fatalf("it has %+v", got)
					}
				}
				if status := r.Status(); status.Lost > 0 || status.Problem != nil {
					w.Errorf("its status is %+v", status)
				}
			})
		})
	}
}

func TestCopy_spreadsNoWrongClock(t *testing.T) {
	const year = 365 * 24 * time.Hour
	for _, by := range []time.Duration{year, -year} {
		dir := t.TempDir()
		inWorld(t, func(w *world) {
			begun, work := time.Now().Add(-2*time.Second), w.node("work")
			var ids []identity.UUID
			for _, skew := range []time.Duration{0, by, 0} {
				w.stores = map[string]store.Config{"r0": {Wall: func() time.Time { return time.Now().Add(skew) }}}
				r := w.registrar("r0", dir)
				only := partial(journal.Run{ID: identity.New(), State: journal.RunOK}, store.FromList)
				w.check(r.store.Write(w.Context(), []*store.Entry{only}))
				ids = append(ids, work.run(journal.RunOK), only.ID())
				w.registrar("r2", "") // It copies everything anew.
				w.pass(3 * time.Second)
				if theirs, err := w.named("r1").askPeer(w.Context(), r.cfg.Self, peerQuestion{Runs: &journal.RunQuery{Limit: 1}}, time.Second); err != nil || theirs.Oldest.Before(begun) {
					w.Errorf("by its answer, lists would claim to reach back to %v; %v", theirs.Oldest, err)
				}
			}
			for _, name := range names {
				r := w.named(name)
				if f := r.stored(journal.RunQuery{Limit: 10}, r.census()); len(f.Entries) != len(ids) || f.Oldest.Sub(begun).Abs() > time.Second {
					w.Errorf("after a clock that was off by %v, %s has %d of %d runs, back to %v", by, name, len(f.Entries), len(ids), f.Oldest)
				}
			}
		})
	}
}

// Registrars of earlier releases send no ages, but only the times of their clocks.
func TestCopy_datesTheEntriesOfAnEarlierRelease(t *testing.T) {
	inWorld(t, func(w *world) {
		for _, name := range names {
			w.named(name).stop()
		}
		// By the clock of the new registrar, all of this was a year ago.
		then := time.Now().AddDate(-1, 0, 0)
		var entries []*store.Entry
		var changes []store.Change
		idAt := func(at time.Time) identity.UUID {
			return (&store.Entry{Event: &journal.Event{Time: at}}).ID()
		}
		for i, age := range []time.Duration{time.Hour, 2 * store.KeyAge} {
			e := partial(journal.Run{ID: idAt(then.Add(-age)), State: journal.RunOK}, store.FromReport)
			e.Record.Key = journal.Hash{byte(i + 1)}
			entries, changes = append(entries, e), append(changes, store.Change{ID: e.ID(), Version: e.Version()})
		}
		old, bus := Registrar{"old", idAt(then)}, w.memory.Attach()
		defer bus.Close()
		_, err := bus.Subscribe(new(History).subject(old.ID), "", func(_, reply string, _ []byte) {
			bus.Publish(reply, "", store.Marshal(found{Entries: entries, Changes: changes, Next: store.Cursor{File: old.ID, Change: 2}, Oldest: then.Add(-100 * time.Hour)}))
		})
		w.check(err)
		w.registrars["old"] = &registrar{History: &History{cfg: Config{Self: old}}}
		r := w.registrar("r0", "")
		w.pass(time.Second)
		if r.store.Get(entries[1].ID()) == nil || r.Holder(journal.Hash{1}) == nil || r.Holder(journal.Hash{2}) != nil {
			w.Errorf("it has %+v and %+v", r.store.Get(entries[0].ID()), r.store.Get(entries[1].ID()))
		}
		if reach := r.Status().Reach; reach.Round(time.Hour) != 100*time.Hour {
			w.Errorf("it claims to reach back %v", reach)
		}
		// A lookup fetches a run that is not among the changes yet.
		fetched := partial(journal.Run{ID: idAt(then.Add(-3 * store.KeyAge)), State: journal.RunOK}, store.FromReport)
		w.pass(copyEvery / 2)
		fetched.Record.Key, entries = journal.Hash{3}, append(entries, fetched)
		r.fetchFromPeers(fetched.ID().String())
		w.pass(time.Millisecond)
		if r.store.Get(fetched.ID()) == nil || r.Holder(journal.Hash{3}) != nil {
			w.Errorf("it has fetched %+v", r.store.Get(fetched.ID()))
		}
	})
}

// withDamagedResult starts r0 alone, with a run whose result is damaged.
func (w *world) withDamagedResult() (*registrar, *store.Entry) {
	for _, name := range names {
		w.named(name).stop()
	}
	dir, run := w.TempDir(), journal.Run{ID: identity.New(), State: journal.RunOK}
	r, e := w.registrar("r0", dir), &store.Entry{Record: &journal.RunRecord{Run: run, Result: []byte(`"needle"`)}, Source: store.FromReport}
	w.check(r.store.Write(w.Context(), []*store.Entry{e}))
	r.stop()
	file, err := os.ReadFile(filepath.Join(dir, store.FileName))
	w.check(err)
	w.check(os.WriteFile(filepath.Join(dir, store.FileName), bytes.ReplaceAll(file, []byte("needle"), []byte("noodle")), 0o600))
	r = w.registrar("r0", dir)
	w.pass(2 * time.Second)
	return r, e
}

func TestCopy_spreadsNoDamage(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		r0, e := w.withDamagedResult()
		r1 := w.registrar("r1", "")
		w.pass(3 * time.Second)
		if r1.store.Get(e.ID()) != nil {
			w.Fatalf("it has copied %+v", r1.store.Get(e.ID()).Record)
		}
		w.check(r0.store.Write(w.Context(), []*store.Entry{e}))
		w.pass(3 * time.Second)
		if got := r1.store.Get(e.ID()); got == nil || got.Record.Result == nil {
			w.Errorf("after the run was mended, it has %+v", got)
		}
	})
}

func TestHistory_withoutAFile(t *testing.T) {
	for name, c := range map[string]struct {
		block    func(dir string) error
		size     int
		receipts int
	}{
		"none could be made":      {os.Remove, 1, 1},
		"nor by the others":       {os.Remove, 3, 1},
		"its file cannot be read": {func(dir string) error { return os.Symlink(store.FileName, filepath.Join(dir, store.FileName)) }, 1, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inWorld(t, func(w *world) {
				for _, name := range names {
					w.named(name).stop()
				}
				w.size = c.size
				for _, name := range names[:c.size] {
					dir := w.TempDir()
					w.check(c.block(dir))
					w.registrar(name, dir)
				}
				w.pass(2 * giveUpAfter)
				r, receipts := w.named(names[c.size-1]), 0
				r.GiveReceipt(identity.NodeID{}, &journal.Report{Quick: true}, func(journal.Receipt) { receipts++ })
				w.pass(time.Millisecond)
				if doubt := r.Page(journal.RunQuery{Limit: 1}).Doubt; doubt == "" || receipts != c.receipts {
					w.Errorf("it has given %d receipts, and its list has the doubt %q", receipts, doubt)
				}
			})
		})
	}
}
