package history

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// restored returns a state directory with what r has now.
func (w *world) restored(r *registrar) string {
	var backup bytes.Buffer
	w.check(r.Backup(w.Context(), &backup, nil, nil))
	dir := w.TempDir()
	_, err := store.Restore(w.Context(), &backup, dir)
	w.check(err)
	return dir
}

func TestRestore_registrarsCopyInBothDirections(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		began, k := w.named("r1").Status().Oldest, w.node("n")
		// Only the backup has this run.
		saved := partialEntry(journal.Run{ID: identity.New(), State: journal.RunOK, Ended: time.Now()}, store.FromReport)
		k.run(journal.RunOK)
		w.pass(3 * time.Second)
		dir := w.restored(w.named("r0"))
		file := store.Open(store.Config{Dir: dir})
		w.check(errors.Join(file.Write(w.Context(), entries(saved)), file.Close()))
		w.named("r0").stop()
		later := k.run(journal.RunOK)
		w.pass(time.Minute)
		k.kill()
		r0 := w.registrar("r0", dir)
		w.pass(5 * time.Second)
		if !r0.has(later) || !w.named("r1").has(saved.ID()) {
			w.Errorf("r0 has %v of the others, and r1 has %v of the backup", r0.has(later), w.named("r1").has(saved.ID()))
		}
		if got := r0.Status().Oldest; got.Sub(began).Abs() > time.Second {
			w.Errorf("with the gap filled, r0 reaches back to %v, want %v", got, began)
		}
	})
}

func TestRestore_noRegistrarSaysThatAQueuedRunHasNeverBegun(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		k := w.node("n")
		id := k.run(journal.RunQueued)
		w.pass(3 * time.Second)
		dir := w.restored(w.named("r0"))
		for _, name := range []string{"r0", "r1", "r2"} {
			w.named(name).stop()
		}
		k.kill()
		w.pass(time.Hour)
		started := time.Now()
		all := []*registrar{w.registrar("r0", dir), w.registrar("r1", ""), w.registrar("r2", "")}
		w.pass(2 * time.Minute)
		w.check(w.succeed(k))
		for _, r := range all {
			list := r.Page(journal.RunQuery{ID: id.String(), Limit: 1})
			if len(list.Runs) != 1 || list.Runs[0].State != journal.RunLost || !strings.Contains(list.Runs[0].Reason, "may have begun") ||
				strings.Contains(list.Runs[0].Reason, "never begun") || list.Oldest.Before(started.Add(-time.Second)) {
				w.Errorf("%s lists %+v", r.cfg.Self.Name, list)
			}
		}
	})
}

func TestBackup_saysThatRecordsAreLost(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		r, e := w.withDamagedResult()
		if doubt := uncertain.Reason(r.CheckComplete()); !strings.Contains(doubt, "has lost") {
			w.Errorf("its doubt is %q", doubt)
		}
		var backup bytes.Buffer
		w.check(r.Backup(w.Context(), &backup, nil, nil))
		if b, err := store.CheckBackup(&backup); err != nil || b.Lost != 1 {
			w.Errorf("the backup is %+v; %v", b, err)
		}
		w.check(r.entries.Write(w.Context(), []*store.Entry{e}))
		w.pass(time.Second)
		if uncertain.Reason(r.CheckComplete()) != "" {
			w.Errorf("after the run was mended, its doubt is %q", uncertain.Reason(r.CheckComplete()))
		}
	})
}

// withDamagedResult starts r0 alone, with a run whose result is damaged.
func (w *world) withDamagedResult() (*registrar, *store.Entry) {
	for _, name := range names {
		w.named(name).stop()
	}
	w.size = 1
	dir, run := w.TempDir(), journal.Run{ID: identity.New(), State: journal.RunOK}
	r, e := w.registrar("r0", dir), &store.Entry{Record: &journal.RunRecord{Run: run, Result: []byte(`"needle"`)}, Source: store.FromReport}
	w.check(r.entries.Write(w.Context(), []*store.Entry{e}))
	r.stop()
	file, err := os.ReadFile(filepath.Join(dir, store.FileName))
	w.check(err)
	w.check(os.WriteFile(filepath.Join(dir, store.FileName), bytes.ReplaceAll(file, []byte("needle"), []byte("noodle")), 0o600))
	r = w.registrar("r0", dir)
	w.pass(2 * time.Second)
	return r, e
}
