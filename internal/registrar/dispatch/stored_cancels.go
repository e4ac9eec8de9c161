package dispatch

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/stored/records"
)

// A store may have the cancels of assigned runs outside of these runs. A new term takes them from there.

// resumeRetries takes the cancels that the templates of assigned runs have.
func (s *queueState) resumeRetries() {
	for id, t := range s.retries.all() {
		if a := s.assigned.of(id); a != nil {
			a.cancel = cmp.Or(a.cancel, t.Cancel)
		}
	}
}

// moveKeptCancels stores each kept cancel in the runs that it selects, the oldest first, and then deletes it.
func (s *queueState) moveKeptCancels(ctx context.Context) error {
	slices.SortFunc(s.keptCancels, func(a, b *store.Entry) int { return compareIDs(a.ID(), b.ID()) })
	for _, e := range s.keptCancels {
		s.round.begin(time.Now())
		if err := s.moveKeptCancel(ctx, e.KeptCancel); err != nil {
			return err
		}
		s.round.write(&store.Entry{KeptCancel: e.KeptCancel, Released: true})
		if err := s.round.flush(ctx); err != nil {
			return err
		}
	}
	s.keptCancels = nil
	return nil
}

func (s *queueState) moveKeptCancel(ctx context.Context, kept *records.KeptCancel) error {
	if kept.Reason == store.VerdictCancel { // It is for a lost attempt, which gets a new one by W7.
		return nil
	}
	selected := slices.DeleteFunc(s.assigned.on(kept.Node.UUID), func(id identity.UUID) bool { return !kept.Selects(&s.assigned.of(id).run) })
	for ids := range slices.Chunk(selected, roundAssigned) {
		if err := s.round.read(ctx, slices.Clone(ids)); err != nil {
			return err
		}
		for _, id := range ids {
			if e := s.round.runAt(id); e != nil {
				s.cancelOne(e, &kept.Cancel)
			}
		}
		if err := s.round.flush(ctx); err != nil {
			return err
		}
	}
	return nil
}
