package httpapi

import (
	"maps"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A PoolName sums up the pools of one name, which share their jobs.
type PoolName struct {
	Name    string `json:"name"`
	Nodes   int    `json:"nodes" doc:"How many nodes have such a pool."`
	Workers int    `json:"workers" doc:"How many workers the pools can have."`
	Busy    int    `json:"busy" doc:"Workers that have a job."`
	Idle    int    `json:"idle" doc:"Workers that wait for one."`
	Waiting int    `json:"waiting" doc:"Jobs that wait for a worker. Each counts once."`
	Down    int    `json:"down,omitempty" doc:"How many of the pools have no working worker, or cannot store the files of jobs."`
}

// totalsByName returns the totals for each pool name that several nodes have, sorted by name. For a single node, they
// would only repeat its pool's numbers.
func totalsByName(pools []journal.Pool) (names []PoolName) {
	named := make(map[string][]journal.Pool)
	for _, p := range pools {
		named[p.Actor.Name] = append(named[p.Actor.Name], p)
	}
	for _, name := range slices.SortedFunc(maps.Keys(named), strings.Compare) {
		sum := PoolName{Name: name}
		nodes := make(map[identity.UUID]bool)
		for _, p := range named[name] {
			nodes[p.Actor.Node.UUID] = true
			sum.Workers += p.Workers
			sum.Busy += p.Busy
			sum.Idle += p.Idle
			if p.Down {
				sum.Down++
			}
			sum.Waiting += p.Waiting
		}
		sum.Nodes = len(nodes)
		if sum.Nodes > 1 {
			names = append(names, sum)
		}
	}
	return names
}
