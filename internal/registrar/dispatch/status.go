package dispatch

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// status describes the queue. With isSample, it does not count the actors of each name.
func (s *queueState) status(isSample bool) *queue.Status {
	status := &queue.Status{Bytes: s.bytes(), Dispatcher: s.cfg.Name, CountsUnknown: true}
	status.MaxBytes, status.Lasts = s.cfg.Room()
	counts, unserved := s.order.Counts(), s.offers.unserved()
	names := slices.Concat(s.pools.knownNames(), slices.Collect(maps.Keys(counts)))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		c, oldest := counts[name], time.Time{}
		if c.Waiting > c.Later {
			oldest = identity.Born(c.Oldest)
		}
		actors := 0
		if !isSample { // It takes a search of the registry.
			actors = len(s.pools.actorsOf(name))
		}
		status.Queues = append(status.Queues, queue.Queue{
			Actor: name, Waiting: c.Waiting, Ready: c.Ready, Held: c.Held, Later: c.Later, Running: c.Working, Oldest: oldest,
			Actors: actors, Failing: s.health.Failing(name), Unserved: unserved[name],
		})
	}
	s.losses.addUnknown(status)
	return status
}

// addUnknown adds the runs of silent nodes to status.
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
			byActor[a.run.Actor.Name]++
		}
	}
	status.Unknown = len(all)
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

// describeSilent describes a silent node that has those runs.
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

// forecast answers in how long each run is lost if its node stays silent, or -1 if no node has it. The round has read the
// runs that no node report has brought yet.
func (s *queueState) forecast(runs []identity.UUID) (a queue.Answer) {
	for _, id := range runs {
		s.discover(s.round.runAt(id))
		left, cause := s.detector.Left(id)
		if cause == 0 {
			left = -1
		}
		a.SettlesIn = append(a.SettlesIn, left)
	}
	return a
}
