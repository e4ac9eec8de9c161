package order

import "github.com/tandem-actors/tandem/identity"

// Exempt sets whether the running run id is exempt from its batch's limit of concurrent runs, so that a long-silent
// node does not stall the batch. If the run is in a group, whose runs go one at a time, it still blocks the others.
func (m *Machine) Exempt(id identity.UUID, isExempt bool) {
	w := m.working[id]
	if w.batch == nil || w.isExempt == isExempt {
		return
	}
	w.isExempt = isExempt
	m.working[id] = w
	if isExempt {
		w.batch.exempt++
	} else {
		w.batch.exempt--
	}
	// The change may block or unblock the batch's waiting runs.
	m.reindexBatch(w.batch)
}

// Behind returns, by actor name, how many waiting runs are blocked by the running runs in working. A run blocks the
// rest of its group, whose runs go one at a time, and counts against its batch's limit of concurrent runs.
//
// Runs that could not start anyway are left out: those that are paused, not due, or on hold.
func (m *Machine) Behind(working []identity.UUID) map[string]int {
	behind := make(map[string]int)
	// A lane holds waiting runs that agree in actor, batch and these flags.
	count := func(l *lane, runs int) {
		isPaused := l.batch != nil && l.batch.setting.Paused
		if !l.IsOnHold && !l.IsNotDue && !isPaused {
			behind[l.Actor] += runs
		}
	}
	groups, batches := make(map[*group]bool), make(map[*batch]bool)
	for _, id := range working {
		w := m.working[id]
		if w.group != nil {
			groups[w.group] = true
		}
		// An exempt run, whose node has long been silent, does not count against the limit.
		if w.batch != nil && !w.isExempt {
			batches[w.batch] = true
		}
	}
	for g := range groups {
		for _, waiting := range g.members {
			count(waiting.lane, 1)
		}
	}
	for b := range batches {
		for l := range b.lanes {
			// These runs are ready, but exceed what the batch's limit allows.
			count(l, len(l.ready)-l.startable())
		}
	}
	return behind
}
