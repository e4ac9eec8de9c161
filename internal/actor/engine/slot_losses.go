package engine

import (
	"errors"
	"fmt"
	"strings"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
)

// The manager of a run tells of those that the stop of its own node has ended for good. But the actor of a run may be on
// another node, which must then tell of its stop itself.

// maxNamedRuns is how many such runs the error of a node's close names.
const maxNamedRuns = 100

// A LossError has the runs that the stop of a node has ended for good.
type LossError struct {
	named []string
	more  int
}

// noteLoss records the run of s if the stop of the node has ended its handler with these facts, and no attempt follows. The
// mutex of the table is held.
func (s *Slot) noteLoss(f *attempt.Facts) {
	c, _ := fault.Cancellation(f.Stop)
	isLast := s.attempt.IsLast || f.NoRetry
	if c == nil || !isLast || !s.attempt.IsFromAfar {
		return
	}
	n, by := s.table.node, c.Origin().Canceller
	host := s.key.actor.ID.Node
	isClosed := f.IsClosing && by.UUID == host.UUID && by.Name == host.Name // A cancel for a user has the name of that user.
	isMoved := n.IsDraining() && by.Node == host && errors.Is(c, fault.ErrMoved)
	switch stopped := &s.table.stopped; {
	case !isClosed && !isMoved:
		return
	case len(stopped.named) < maxNamedRuns:
		stopped.named = append(stopped.named, s.attempt.Run.String())
	default:
		stopped.more++
	}
}

// Losses returns a [*LossError] for the runs of other nodes that the stop of this one has ended for good, or nil.
func (t *SlotTable) Losses() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.stopped.named) == 0 {
		return nil
	}
	return new(t.stopped)
}

// Error names the runs.
func (e *LossError) Error() string {
	names := "the runs " + strings.Join(e.named, ", ")
	switch {
	case len(e.named) == 1:
		names = "the run " + e.named[0]
	case e.more > 0:
		names += fmt.Sprintf(" and %d more", e.more)
	}
	return fmt.Sprintf("the stop has ended %s for good; such work finishes only in a drain with a longer grace", names)
}
