package manager

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs/notes"
)

func TestPosition_isSavedAtOnceAndAtTheStop(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir, log := t.TempDir(), slog.New(slog.DiscardHandler)
		if err := os.WriteFile(filepath.Join(dir, "position"), []byte("damaged"), 0o600); err != nil {
			t.Fatal(err)
		}
		f := notes.In(notes.Config{Path: dir}, log).Create(notes.Author{})
		defer f.Close(notes.Settled)
		wantSaved := func(want uint32) {
			t.Helper()
			synctest.Wait()
			if got := newPositionKeeper(f).latest.Load().Commit; got != want {
				t.Errorf("a successor finds commit %d, want %d", got, want)
			}
		}
		ctx, stop := context.WithCancel(t.Context())
		k := newPositionKeeper(f)
		go k.saveAll(ctx, log)
		wantSaved(0)
		k.advance(&queue.Position{Commit: 1})
		wantSaved(1)
		k.advance(&queue.Position{Commit: 2})
		k.advance(nil)
		wantSaved(1)
		stop()
		wantSaved(2)
	})
}
