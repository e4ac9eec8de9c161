package daemon

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/handover"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// stoppedWith returns a registrar whose history has run, and who finds no handover server.
func stoppedWith(t *testing.T, run journal.Run) *registrar {
	t.Helper()
	dir := t.TempDir()
	s := store.Open(store.Config{Dir: dir})
	err := s.Write(t.Context(), []*store.Entry{{Record: &journal.RunRecord{Run: run}}})
	if err := errors.Join(err, s.Close()); err != nil {
		t.Fatal(err)
	}
	c := &handover.Client{Dir: dir, Files: []string{store.FileName}, Servers: func(context.Context) ([]string, error) { return nil, nil }}
	return &registrar{cfg: Config{StateDir: dir, Logger: slog.New(slog.DiscardHandler)}, handover: c}
}

func TestHandOver_waitsForAnyRunUnlessOthersLive(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for leavesOthers, want := range map[bool]time.Duration{false: handover.DNSTimeout, true: 0} {
			r := stoppedWith(t, journal.Run{ID: identity.New(), State: journal.RunRunning})
			r.leavesOthers = leavesOthers
			began := time.Now()
			r.handOver(t.Context())
			if got := time.Since(began).Truncate(time.Second); got != want {
				t.Errorf("with others: %v, it takes %v, want %v", leavesOthers, got, want)
			}
		}
	})
}

func TestHoldQueue_holdsWaitingRuns(t *testing.T) {
	t.Parallel()
	run := journal.Run{ID: identity.New(), State: journal.RunQueued, Stored: true}
	r := stoppedWith(t, run)
	err := r.holdQueue(t.Context(), handover.ErrNoAnswer)
	s := store.Open(store.Config{Dir: r.cfg.StateDir})
	defer s.Close()
	if err != nil || !s.Get(run.ID).Restored {
		t.Errorf("the run is not on hold (%v)", err)
	}
}
