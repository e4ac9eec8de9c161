package order

import (
	"slices"

	"github.com/tandem-actors/tandem/identity"
)

// trialPlaces says where in a line the trials of a node come from, in quarters. Most are the newest run, which must not
// wait behind bad inputs.
var trialPlaces = [...]int{4, 4, 2, 3, 1, 4, 4, 4}

// TakeTrial is like Take for the trial with that number; see [Health]. Bad inputs often stand together, so it takes a
// run far from the first one. It looks at each lane of the line.
func (m *Machine) TakeTrial(line Line, endpoints []string, trial int) (id identity.UUID, ok bool) {
	var lanes []*lane
	total := 0
	for _, endpoint := range endpoints {
		if s := m.lines[line][endpoint]; s != nil {
			lanes = append(lanes, s.lanes...)
		}
	}
	for _, l := range lanes {
		total += len(l.ready)
	}
	slices.SortFunc(lanes, func(a, b *lane) int { return compare(a.ready[len(a.ready)-1], b.ready[len(b.ready)-1]) })
	place := (total - 1) * trialPlaces[trial%len(trialPlaces)] / 4
	for _, l := range lanes {
		if place < len(l.ready) {
			id = l.ready[place]
			return id, m.TakeRun(line, endpoints, id)
		}
		place -= len(l.ready)
	}
	return id, false
}
