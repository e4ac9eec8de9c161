package manager

import (
	"context"
	"errors"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

// takeOwnEnd replaces the cancel in a by the job's own end, if its work was over when the stop of the node reached its pool.
func (m *Manager) takeOwnEnd(r *run, a *answer) {
	own := r.tracker.OwnEnd()
	if c, _ := fault.Cancellation(a.err); c == nil || own == nil {
		return
	}
	m.mu.Lock()
	isNodeStop := m.stopCause != nil && errors.Is(context.Cause(r.ctx), m.stopCause) && !r.isCanceled
	m.mu.Unlock()
	if !isNodeStop {
		return
	}
	end := runs.End{Exit: own.Exit}
	if own.Exit == nil {
		result, err := storedJSON(own.Result)
		if err != nil {
			return
		}
		end.Result = result.OrNull()
	}
	*a = answer{Facts: a.Facts, end: end, hasResult: own.Exit == nil, isBytes: own.Result.Bytes != nil}
}

// takeLateResult gives a the result that a stop has crossed, if that counts, so that a large one is stored before the end.
func (m *Manager) takeLateResult(r *run, a *answer) {
	if a.lateResult == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	a.end.Result = m.outcomeOf(r, *a).end.Result
}

// storedJSON returns what a run stores if its actor sends result.
func storedJSON(result value.Data) (value.JSON, error) {
	return value.Defer(result.Encode()).JSON()
}
