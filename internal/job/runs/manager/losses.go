package manager

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// maxNamed is how many runs of each kind the error of a stop names.
//
// Limit (runs): Runs that the error of a stop names: {}. It counts the others, whose ends are in the node's log.
const maxNamed = 100

// Losses are what the stop of a node has cost.
type Losses struct {
	Ended    []identity.UUID // The runs that it has cut short, and that do not start again.
	Unstored []identity.UUID // The runs whose ends the registrars have not stored.
	// The runs whose large results the registrars lack. Only the notes have those of Noted, and nothing has those of Dropped.
	Noted, Dropped []identity.UUID
}

// Err names the runs of l, or is nil. areNotesKept says that a later node will find the ends in the notes.
func (l Losses) Err(areNotesKept bool) error {
	var ended, unstored, results error
	if len(l.Ended) > 0 {
		ended = fmt.Errorf("the stop has ended %s for good; such work finishes only in a drain with a longer grace", nameRuns(l.Ended))
	}
	if len(l.Unstored) > 0 && !areNotesKept {
		const text = "the stop has lost the end of %s, which the servers have not stored and no lasting disk has; " +
			"check what the work has done, because it counts as lost, and may start again"
		unstored = fmt.Errorf(text, nameRuns(l.Unstored))
	}
	dropped := l.Dropped
	if !areNotesKept {
		dropped = slices.Concat(dropped, l.Noted)
	}
	if len(dropped) > 0 {
		const text = "the stop has lost the large result of %s, which the servers have not stored and no lasting disk has; queue that work again"
		results = fmt.Errorf(text, nameRuns(dropped))
	}
	return errors.Join(ended, unstored, results)
}

// nameRuns returns words like "the runs A, B".
func nameRuns(ids []identity.UUID) string {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = id.String()
	}
	slices.Sort(names)
	names = slices.Compact(names)
	switch {
	case len(names) == 1:
		return "the run " + names[0]
	case len(names) > maxNamed:
		return fmt.Sprintf("the runs %s and %d more", strings.Join(names[:maxNamed], ", "), len(names)-maxNamed)
	}
	return "the runs " + strings.Join(names, ", ")
}

// Losses is called after [Manager.Leave] and before [Manager.Wait].
func (m *Manager) Losses() (l Losses) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.all {
		if r.state == over && m.hasEndedForGood(r) {
			l.Ended = append(l.Ended, r.id)
		}
	}
	l.Dropped = slices.Clone(m.lostResults)
	for _, r := range m.unstored {
		if r.large.Kind == queue.OfResult && !slices.Contains(l.Dropped, r.id) {
			l.Noted = append(l.Noted, r.id)
		}
	}
	for i := range m.consumer.ended {
		// A drained attempt has no result. If its end is missing, the run still starts again, as after a crash.
		e := &m.consumer.ended[i]
		isRepeated := e.record.Run.Drained && e.record.Run.MayRetry() && !e.record.NoRetry
		if !isRepeated {
			l.Unstored = append(l.Unstored, e.record.Run.ID)
		}
	}
	l.Unstored = slices.AppendSeq(l.Unstored, maps.Keys(m.outbox.large))
	return l
}

// hasEndedForGood reports whether the stop of this node has ended r, and no attempt follows. m.mu is held.
func (m *Manager) hasEndedForGood(r *run) bool {
	end := &r.Run
	if r.undecidedEnd != nil {
		end = &r.undecidedEnd.Run
		if !r.noRetry && (r.repeatsDrain || !end.Drained) {
			return false
		}
	}
	switch {
	case r.isCanceled, end.Ended.Before(m.stopBegan):
		return false
	case end.State == journal.RunLost && end.Canceller.Name != "": // Somebody has canceled it at its actor.
		return false
	case end.Drained: // The stop of an actor's node is that node's business.
		return end.Canceller.Node == m.node.ID().Node
	}
	// The work has outlasted the stop, or what had to follow the work was cut off.
	return errors.Is(context.Cause(r.ctx), m.stopCause) && (end.State == journal.RunLost || r.isDone)
}
