package order

import (
	"slices"

	"github.com/tandem-actors/tandem/identity"
)

// trialPositions says where in a subqueue the trials of a node come from, in quarters. Most are the newest run, which
// must not wait behind bad inputs.
var trialPositions = [...]int{4, 4, 2, 3, 1, 4, 4, 4}

// TakeTrial picks a startable run to test a node on which runs keep failing, and marks it as running. Bad inputs often
// stand together, so the run comes from far behind the front of the queue, at a position that varies with the number of
// the trial. It considers the runs for these endpoints in subqueue, which has one owner's runs for one actor name.
func (m *Machine) TakeTrial(subqueue Subqueue, endpoints []string, trial int) (id identity.UUID, ok bool) {
	var lanes []*lane
	total := 0
	for _, endpoint := range endpoints {
		if s := m.subqueues[subqueue][endpoint]; s != nil {
			lanes = append(lanes, s.lanes...)
		}
	}
	for _, l := range lanes {
		total += len(l.ready)
	}
	// Each lane lists similar runs, the oldest first, and has at least one that is ready. Sorted by their newest ids,
	// they form one sequence that ends with the newest run.
	slices.SortFunc(lanes, func(a, b *lane) int { return compare(a.ready[len(a.ready)-1], b.ready[len(b.ready)-1]) })
	// trialPositions are in quarters of that sequence, so 4 is its end.
	position := (total - 1) * trialPositions[trial%len(trialPositions)] / 4
	for _, l := range lanes {
		if position < len(l.ready) {
			id = m.idOf(l.ready[position])
			return id, m.TakeRun(subqueue, endpoints, id)
		}
		position -= len(l.ready)
	}
	return id, false
}
