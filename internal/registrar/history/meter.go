package history

import (
	"context"
	"time"

	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/replica"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/registrar/outcomes"
)

// flushTimeout is how long a stop waits for the store to take the last outcomes.
const flushTimeout = time.Second

// A Meter measures the leader terms of this registrar, with either store.
type Meter interface {
	CountLeaderTerm()
	TimeCommit(time.Duration)
}

// Replication says who leads the store, and how far its copies are. It does not wait for the store.
func (h *History) Replication() store.Replication { return h.entries.Replication() }

// FailingFunctions returns the functions whose runs keep failing.
func (h *History) FailingFunctions(ctx context.Context) ([]outcomes.Function, error) {
	return outcomes.Failing(ctx, h.entries)
}

// flushOutcomes stores the last failures and successes of functions. The store reports an end only when it writes it, and
// never again after a restart, so it must first write all that it has buffered.
func flushOutcomes(m *outcomes.Meter, entries Store) {
	if m == nil {
		return
	}
	ctx, stop := context.WithTimeout(context.Background(), flushTimeout)
	defer stop()
	// After an error, the ends that are already counted may still be stored.
	if files, ok := entries.(*replica.Store); ok {
		_ = files.Flush(ctx)
	} else {
		_ = entries.Write(ctx, nil)
	}
	m.Flush(ctx, entries)
}

// leadMetered waits for a leader term of the store, and reports it and its commits to the meter.
func (h *History) leadMetered(ctx context.Context) (dispatch.LeaderTerm, error) {
	term, err := h.entries.Lead(ctx)
	if err != nil || h.cfg.Meter == nil {
		return term, err
	}
	h.cfg.Meter.CountLeaderTerm()
	return meteredTerm{term, h.cfg.Meter}, nil
}

type meteredTerm struct {
	dispatch.LeaderTerm
	meter Meter
}

// Commit times a commit, also one that fails. One without entries needs no disk, and would hide slow ones.
func (t meteredTerm) Commit(ctx context.Context, entries []*store.Entry) error {
	begun := time.Now()
	err := t.LeaderTerm.Commit(ctx, entries)
	if len(entries) > 0 {
		t.meter.TimeCommit(time.Since(begun))
	}
	return err
}
