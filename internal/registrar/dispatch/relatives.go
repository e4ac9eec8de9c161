package dispatch

import (
	"context"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// This file has what unique runs, trees and runs that wait for others have in common.

// A Past answers questions about runs that may have ended. It sees all that has been committed. Its errors do not end
// the term.
type Past interface {
	// Roots returns root, and the further roots that its tree needs; see package tree.
	Roots(ctx context.Context, root identity.UUID) ([]identity.UUID, error)
	// HasBatch reports whether owner has a run in that batch, or shares one with it.
	HasBatch(ctx context.Context, batch identity.UUID, owner string) (bool, error)
	// BatchRuns returns the ids of up to limit runs of owner in that batch.
	BatchRuns(ctx context.Context, batch identity.UUID, owner string, limit int) ([]identity.UUID, error)
	// BatchEnd and TreeEnd return how the runs have ended, or nil if some have not. root is over. BatchEnd leaves out
	// the shared runs that are open.
	BatchEnd(ctx context.Context, batch identity.UUID, owner string) (*queue.Outcome, error)
	TreeEnd(ctx context.Context, root *journal.Run) (*queue.Outcome, error)
	// Shared returns the runs outside of the tree of root that this tree has asked for.
	Shared(ctx context.Context, root identity.UUID, owner string) (*Shared, error)
	// SharedByBatch returns the runs outside of a batch that its starts have got. It includes no descendants.
	SharedByBatch(ctx context.Context, batch identity.UUID, owner string) (*Shared, error)
	// SharedEnd returns the outcome of those runs in the trees of shared that have ended, and whether others are open.
	SharedEnd(ctx context.Context, shared *Shared) (_ *queue.Outcome, isOpen bool, _ error)
}

// pastTimeout is how long one step of a round may wait for the [Past].
const pastTimeout = 2 * time.Second

// readRelatives reads what calls need to know about other runs: the dependency of each new run (After), and the
// unfinished run that has the same deduplication key.
//
// It may also search the history, to tell whether a dependency is a batch, or to find all runs that a request about
// descendants (queue.Tree) covers. If that search fails, only the affected call is refused, with queue.Full, which
// clients see as busy.
func (s *queueState) readRelatives(ctx context.Context, calls []*call) error {
	var ids []identity.UUID
	mayNeedPast := false
	for _, c := range calls {
		switch request := c.request.(type) {
		case *queue.Tree:
			mayNeedPast = true
		case *queue.Add:
			r := &request.Record.Run
			// After may be zero, which the read skips.
			ids = append(append(ids, r.After), s.uniques.runs[uniqueKeyOf(r)]...)
			mayNeedPast = mayNeedPast || r.After != identity.UUID{}
		}
	}
	if err := s.round.read(ctx, ids); err != nil || !mayNeedPast {
		return err
	}
	ctx, stop := context.WithTimeout(ctx, pastTimeout)
	defer stop()
	for _, c := range calls {
		if err := s.askPast(ctx, c); err != nil {
			c.answer = refusal(queue.Full, "read the history: %v", err)
		}
	}
	return nil
}

// askPast completes c with facts from the history. A tree is a run with all its descendants, which are found by the
// ancestors that they list. Deeply nested runs omit some ancestors, so the search then needs further starting points,
// c.roots. WithShared adds the runs that the tree asked for but others started. For a new run that waits for the id in
// After, askPast finds out whether that id names a batch.
func (s *queueState) askPast(ctx context.Context, c *call) (err error) {
	switch r := c.request.(type) {
	case *queue.Tree:
		c.roots = []identity.UUID{r.Root}
		if s.ancestry.IsDeep() {
			c.roots, err = s.cfg.Past.Roots(ctx, r.Root)
		}
		if err == nil && r.WithShared {
			c.shared, err = s.cfg.Past.Shared(ctx, r.Root, s.trees.ownerOf(r))
		}
	case *queue.Add:
		if r.Record.Run.After != (identity.UUID{}) {
			r.Waiting.IsAfterBatch, err = s.waits.isAfterBatch(ctx, &r.Record.Run)
		}
	}
	return err
}
