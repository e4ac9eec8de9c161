package dispatch

import (
	"context"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

const (
	// Limit (runs): Records with ids below version 8 that share their first 12 digits with a chosen id of version 8 or
	// above: fewer than {}. The start is refused; choose another id.
	maxSamePrefix = 512
	// attemptsAhead is for how many future attempts of an open run the ids of logs are refused.
	attemptsAhead = 100
)

// refuseLogIDs refuses each new run whose id is that of another owner's log. Nodes and gateways of release 0.5.0 would
// confuse the two. The id of a log begins with the same six bytes as that of its run.
func (s *queueState) refuseLogIDs(ctx context.Context, calls []*call) error {
	for c, a := range callsOf[*queue.Add](calls) {
		r := &a.Record.Run
		// With six zero bytes, queue.ParseID has already refused all that looks like a hash.
		if !queue.MayBeLogID(r.ID) || [6]byte(r.ID[:]) == [6]byte{} || s.round.runAt(r.ID) != nil {
			continue
		}
		after, last := r.ID, r.ID
		for i := 6; i < len(r.ID); i++ {
			after[i], last[i] = 0, 0xff
		}
		found, err := s.round.store.Between(ctx, after, last, maxSamePrefix)
		if err != nil {
			return err
		}
		// Other runs must not hide the owner of the log. But an app may give all of its ids of version 8 one prefix.
		isCut := len(found) == maxSamePrefix && !queue.MayBeLogID(found[len(found)-1].ID())
		isTaken := func(e *store.Entry) bool {
			return e.Record != nil && !isRunOf(e, spread.OwnerOf(r.By)) && hasLog(&e.Record.Run, r.ID)
		}
		if isCut || slices.ContainsFunc(found, isTaken) {
			c.answer = refuseID(r.ID)
			s.parts.releaseLoose(a.Waiting.Parts...)
		}
	}
	return nil
}

// hasLog reports whether r has a log with the derived id, or may soon have one.
func hasLog(r *journal.Run, id identity.UUID) bool {
	attempts := max(r.Attempt, 1)
	if !r.IsOver() {
		attempts += attemptsAhead
	}
	for i := range min(attempts, queue.MaxAttempts) {
		if main := queue.AttemptLogID(r.ID, i+1); id == main || id == queue.TextLogID(main) {
			return true
		}
	}
	return id == queue.TextLogID(r.ID)
}
