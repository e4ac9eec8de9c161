package dispatch

import (
	"cmp"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// A NodeReport is what the registrar has found out about the nodes that have runs.
type NodeReport struct {
	Silent []identity.UUID // All of them that do not answer.
	// Open has some of their runs. By these, the dispatcher learns of runs that it has not assigned.
	Open []*store.Entry
}

// IsLeader reports whether this registrar serves the queue now.
func (d *Dispatcher) IsLeader() bool { return d.inbox.Load() != nil }

// Tell passes v on without waiting. It reports false if there is no term, or the last node report still waits.
func (d *Dispatcher) Tell(v NodeReport) bool {
	in := d.inbox.Load()
	if in == nil {
		return false
	}
	select {
	case in.reports <- v:
		return true
	default:
		return false
	}
}

// applyNodeReport applies v. Its runs may be out of date, which the next maintenance corrects before any verdict.
func (s *queueState) applyNodeReport(v NodeReport) {
	s.detector.Advance(time.Now())
	s.detector.SetSilent(v.Silent)
	for _, e := range v.Open {
		if !e.Record.Run.MayRetry() { // Otherwise it may wait again by now.
			s.discover(e)
		}
	}
}

// discover follows the run e if it is new to s. It was never queued, or the store has lost its assignment in a
// restore or a failover. e may be nil.
func (s *queueState) discover(e *store.Entry) {
	if e == nil || !e.IsOpen() || e.IsUnbegun() {
		return
	}
	if !s.assigned.has(e.ID()) {
		s.track(e)
	}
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

// missing returns those of the runs that s does not follow.
func (at *assignmentTable) missing(runs []identity.UUID) []identity.UUID {
	return slices.DeleteFunc(slices.Clone(runs), func(id identity.UUID) bool { return at.has(id) })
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
	n := queue.SilentNode{Node: node, Runs: len(runs), Since: lm.round.now.Add(-silentFor).Round(time.Second), SettlesAt: lm.round.now.Add(last).Round(time.Second)}
	for _, waiting := range lm.order.Behind(runs) {
		n.Behind += waiting
	}
	return n
}
