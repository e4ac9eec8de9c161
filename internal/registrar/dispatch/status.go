package dispatch

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// status describes the queue, with a row for each actor name that is known or has runs. A row has an oldest time only
// if some waiting run is due. With isSample, status skips the costly count of live actors, and the functions.
func (s *queueState) status(isSample bool) *queue.Status {
	status := &queue.Status{Bytes: s.bytes(), Dispatcher: s.cfg.Name}
	status.MaxBytes, status.IsDurable = s.cfg.Room()
	// unserved has, by actor name, the reasons why all live actors refuse some runs.
	counts, unserved := s.order.Counts(), s.offers.unserved()
	names := slices.Concat(s.pools.knownNames(), slices.Collect(maps.Keys(counts)))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		c, actors := counts[name].Total(), 0
		// Counting takes a search of the registry.
		if !isSample {
			actors = len(s.pools.actorsOf(name))
		}
		status.Queues = append(status.Queues, queue.Queue{
			Actor: name, Waiting: c.Waiting, Ready: c.Ready, Held: c.OnHold, Later: c.NotDue, Running: c.Working,
			Oldest: oldestOf(c), Actors: actors, Failing: s.health.Failing(name), Unserved: unserved[name],
		})
	}
	if status.Total().Held > 0 {
		status.Hold = s.timeline.latest().Hold
	}
	if !isSample {
		status.Schedules = s.schedules.failures()
		status.Suspect = s.schedules.suspects()
	}
	// Unknown runs are those whose nodes do not answer.
	s.losses.addUnknown(status)
	if !isSample {
		s.addFunctions(status, counts)
	}
	return status
}

// addUnknown adds the runs whose nodes do not answer to status, and counts the waiting runs that they block. Runs
// already declared lost are left out. Runs that bypassed the queue count in the total, but in no queue's row. To bound
// its size, status names only the MaxSilent nodes that have been silent longest.
func (lm *lossMonitor) addUnknown(status *queue.Status) {
	var all []identity.UUID
	byNode, byActor := make(map[identity.NodeID][]identity.UUID), make(map[string]int)
	for id, a := range lm.assigned.all() {
		if _, isSilent := lm.detector.SilentFor(a.run.Node.UUID); !isSilent || a.isLost() {
			continue
		}
		all = append(all, id)
		byNode[a.run.Node] = append(byNode[a.run.Node], id)
		if a.run.Stored {
			byActor[subqueueOf(&a.run).Actor]++
		}
	}
	status.Unknown = len(all)
	// A running run blocks waiting ones that must run after it, or that exceed its batch's limit. Behind counts them by
	// actor name.
	behind := lm.order.Behind(all)
	for i := range status.Queues {
		q := &status.Queues[i]
		q.Unknown, q.Behind = byActor[q.Actor], behind[q.Actor]
	}
	for node, runs := range byNode {
		status.Silent = append(status.Silent, lm.describeSilent(node, runs))
	}
	slices.SortFunc(status.Silent, func(a, b queue.SilentNode) int {
		return cmp.Or(a.Since.Compare(b.Since), slices.Compare(a.Node.UUID[:], b.Node.UUID[:]))
	})
	status.Silent = status.Silent[:min(len(status.Silent), queue.MaxSilent)]
}

// describeSilent describes a node that does not answer and has these runs: since when it is silent, when the last of
// the runs will be declared lost, and how many waiting runs they block.
func (lm *lossMonitor) describeSilent(node identity.NodeID, runs []identity.UUID) queue.SilentNode {
	silentFor, _ := lm.detector.SilentFor(node.UUID)
	var last time.Duration
	for _, id := range runs {
		left, _ := lm.detector.Left(id)
		last = max(last, left)
	}
	n := queue.SilentNode{
		Node: node, Runs: len(runs),
		Since: lm.round.now.Add(-silentFor).Round(time.Second), SettlesAt: lm.round.now.Add(last).Round(time.Second),
	}
	for _, waiting := range lm.order.Behind(runs) {
		n.Behind += waiting
	}
	return n
}

// forecast answers, for each run, with the time until it is declared lost if its node stays silent, or -1 if no node
// has the run.
func (s *queueState) forecast(runs []identity.UUID) (a queue.Answer) {
	for _, id := range runs {
		left, cause := s.detector.Left(id)
		// The failure detector gives no cause for a run that it does not watch.
		if cause == 0 {
			left = -1
		}
		a.SettlesIn = append(a.SettlesIn, left)
	}
	return a
}
