package manager

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs/notes"
	"github.com/tandem-actors/tandem/internal/testkit"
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

func TestPosition_onAFailingDiskHoldsUpNoStop(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var printed testkit.Log
		dir, log := t.TempDir(), printed.Logger()
		if err := os.MkdirAll(filepath.Join(dir, "position", "in the way"), 0o700); err != nil {
			t.Fatal(err)
		}
		f := notes.In(notes.Config{Path: dir}, log).Create(notes.Author{})
		defer f.Close(notes.Settled)
		ctx, stop := context.WithTimeout(t.Context(), 3*positionPause)
		defer stop()
		k := newPositionKeeper(f)
		k.advance(&queue.Position{Commit: 1})
		k.saveAll(ctx, log)
		if strings.Count(printed.String(), "position of the store cannot be saved") != 1 {
			t.Errorf("want one warning for all tries, got:\n%s", printed.String())
		}
	})
}

// Nodes may share a state directory, and the other one may have saved a later position.
func TestPosition_isNotSavedByANodeThatHasGotNoRun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		log := slog.New(slog.DiscardHandler)
		f := notes.In(notes.Config{Path: t.TempDir()}, log).Create(notes.Author{})
		defer f.Close(notes.Settled)
		ctx, stop := context.WithCancel(t.Context())
		stop()
		idle, busy := newPositionKeeper(f), newPositionKeeper(f)
		busy.advance(&queue.Position{Commit: 1})
		busy.saveAll(ctx, log)
		idle.saveAll(ctx, log)
		if got := f.LoadPosition().Commit; got != 1 {
			t.Errorf("a successor finds commit %d, want 1", got)
		}
	})
}
