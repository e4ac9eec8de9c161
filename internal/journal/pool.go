package journal

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// A Pool describes the worker processes of an actor.
type Pool struct {
	Actor    identity.ActorID `json:"actor" cbor:"1,keyasint"`
	Workers  int              `json:"workers" cbor:"2,keyasint" doc:"How many workers the pool can have."`
	Busy     int              `json:"busy" cbor:"3,keyasint,omitempty" doc:"Workers that have a job."`
	Idle     int              `json:"idle" cbor:"4,keyasint,omitempty" doc:"Workers that wait for one."`
	Starting int              `json:"starting" cbor:"5,keyasint,omitempty"`
	Ending   int              `json:"ending" cbor:"6,keyasint,omitempty" doc:"Workers that are being ended."`
	Waiting  int              `json:"waiting" cbor:"7,keyasint,omitempty" doc:"Jobs that wait for a worker."`
	Failed   uint64           `json:"failed" cbor:"8,keyasint,omitempty" doc:"Workers that ended, or had to, though nobody had asked for it."`
	Share    int              `json:"share,omitempty" cbor:"9,keyasint,omitempty" doc:"The same as waiting."`

	Down        bool   `json:"down,omitempty" cbor:"10,keyasint,omitempty" doc:"The pool has no working worker, or cannot store the files of jobs. Workers that stopped because they were idle do not make it so."`
	Concurrency int    `json:"concurrency,omitempty" cbor:"11,keyasint,omitempty" doc:"How many jobs each worker can run at the same time. Absent means 1."`
	Running     int    `json:"running,omitempty" cbor:"12,keyasint,omitempty" doc:"Jobs that workers are running."`
	Reason      string `json:"reason,omitempty" cbor:"13,keyasint,omitempty" doc:"Why the pool is down, if it cannot store the files of jobs."`
}

// maxPools is how many pools a node reports.
const maxPools = 64

// AddPool includes a pool of that actor in the node's reports of what runs, until remove is called. look returns the pool's
// current state, and describe its work. Neither may block.
func (n *Node) AddPool(actor identity.UUID, look func() Pool, describe func(withJobs bool) work.Pool) (remove func()) {
	source, stopCounting := poolSource{look: look, work: describe}, func() {}
	if n.Work != nil {
		stopCounting = n.Work.CountPool(countedName(look().Actor.Name))
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.pools == nil {
		n.pools = make(map[identity.UUID]poolSource)
	}
	n.pools[actor] = source
	return func() {
		defer stopCounting()
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.pools, actor)
	}
}

// A poolSource has the functions of [Node.AddPool].
type poolSource struct {
	look func() Pool
	work func(withJobs bool) work.Pool
}

// oldestPools returns the node's oldest pools, at most maxPools.
func (n *Node) oldestPools() []poolSource {
	n.mu.Lock()
	defer n.mu.Unlock()
	ids := slices.SortedFunc(maps.Keys(n.pools), func(a, b identity.UUID) int { return bytes.Compare(a[:], b[:]) })
	sources := make([]poolSource, min(len(ids), maxPools))
	for i := range sources {
		sources[i] = n.pools[ids[i]]
	}
	return sources
}

// poolStates returns the state of the node's oldest pools.
func (n *Node) poolStates() (pools []Pool) {
	for _, source := range n.oldestPools() {
		pools = append(pools, source.look())
	}
	return pools
}

// AddExit records how a process that has just exited was stopped, with one event for each step. e names the
// actor and, if the process worked for a context, that context.
func (n *Node) AddExit(e Event, exit process.Exit) {
	e.Kind, e.Time = ProcessStep, time.Now()
	first := min(exit.Rung, process.Asked)
	// The steps ended just now, so go back to the time at which the first one began.
	for _, spent := range exit.Spent[first:] {
		e.Time = e.Time.Add(-spent)
	}
	for rung := first; rung <= exit.Rung; rung++ {
		if exit.Spent[rung] == 0 && rung != exit.Rung { // This step was skipped.
			continue
		}
		step := e
		step.Outcome, step.TookMS = rung.String(), Milliseconds(exit.Spent[rung])
		if rung == exit.Rung {
			step.Reason, step.Count = "its process has ended: "+exit.String(), exit.Survivors
		}
		n.Add(&step)
		e.Time = e.Time.Add(exit.Spent[rung])
	}
}
