package history

import (
	"context"
	"maps"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/detector"
)

// The dispatcher decides when the runs of a silent node are lost. This file tells it which nodes are silent, and asks
// it for those times.

const (
	// rereadAfter is when the runs of a silent node are read again. A late report may have reached another registrar.
	rereadAfter    = 15 * time.Second
	maxReread      = 128      // Of how many nodes one check reads the runs. The others follow.
	maxRunsPerNode = 16 << 10 // How many runs of a node it reads. Older ones follow when these have ended.
)

// A livenessMonitor is the state of watchLiveness.
type livenessMonitor struct {
	*History
	read          map[identity.UUID]time.Time // When the runs of each node were last read for the dispatcher.
	wasSilent     map[identity.UUID]bool      // Whether the node was silent then.
	undeliverable map[identity.UUID]time.Time // Since when each node with kept cancels is silent.
}

// watchLiveness looks once a second for silent or dead nodes that have open runs, until the history closes.
func (h *History) watchLiveness() {
	// The maps carry what one check learned about each node over to the next.
	s := livenessMonitor{h, make(map[identity.UUID]time.Time), make(map[identity.UUID]bool), make(map[identity.UUID]time.Time)}
	for sleep.For(h.lifetime, watchEvery) == nil {
		// An error means that the store is unreachable, so ends of runs may arrive late. Until backWait after the
		// outage, runs on silent nodes are not shown as unknown.
		if s.checkNodes() != nil {
			h.outage.prolong(backWait)
		}
	}
}

// checkNodes does one round of liveness checks. It marks the runs of nodes that were reported dead as lost, because
// such runs can reach the store after that report. Then it tells the dispatcher which nodes are silent, and drops
// cancels that cannot be delivered.
func (s *livenessMonitor) checkNodes() error {
	// Busy nodes are those with open runs.
	busy, err := s.entries.BusyNodes(s.lifetime)
	if err != nil {
		return err
	}
	hasCancels, err := s.entries.NodesWithCancels(s.lifetime)
	if err != nil {
		return err
	}
	c := s.snapshotOf(func(id identity.NodeID, _ *node) bool { return busy[id.UUID] || hasCancels[id.UUID] })
	if c.incomplete != nil { // A registrar that has just started, or is cut off itself, does not know who is silent.
		return nil
	}
	answering := make(map[identity.UUID]node)
	for id, n := range c.nodes {
		if !n.isSilent {
			answering[id.UUID] = n
		}
	}
	for id := range busy {
		// how describes the node's reported end, and is empty without such a report. A node that still answers
		// disproves the report, and keeps its runs.
		how := s.gone.how(id)
		if _, answers := answering[id]; how != "" && !answers {
			_, _ = s.loseRunsOf(id, how) // After an error, the next round tries again.
		}
	}
	if err := s.tell(busy, answering); err != nil {
		return err
	}
	for id := range answering {
		delete(hasCancels, id)
	}
	s.expireCancels(hasCancels)
	return nil
}

// tell reports to the dispatcher which of the nodes with open runs (busy) are silent. Only the leader does so. The
// report includes a node's open runs when the node falls silent, every rereadAfter from then on, and when the node has
// a new run that the dispatcher must track. s.read and s.wasSilent record when each node's runs were last read, and
// whether it was silent then. They advance only if the dispatcher accepts the report.
func (s *livenessMonitor) tell(busy map[identity.UUID]bool, answering map[identity.UUID]node) error {
	if !s.isLeader() {
		return nil
	}
	maps.DeleteFunc(s.read, func(id identity.UUID, _ time.Time) bool { return !busy[id] })
	maps.DeleteFunc(s.wasSilent, func(id identity.UUID, _ bool) bool { return !busy[id] })
	var report dispatch.NodeReport
	// isSilent has an entry for each node whose runs this call reads. Beyond maxReread, nodes wait for the next call.
	now, isSilent := time.Now(), make(map[identity.UUID]bool)
	for id := range busy {
		n, answers := answering[id]
		// A node is flagged when it reports a run that bypassed the queue, but has a deadline or a parent job for the
		// dispatcher to track.
		isDue := !n.flaggedAt.IsZero() && !n.flaggedAt.Before(s.read[id])
		if !answers {
			report.Silent = append(report.Silent, id)
			// The runs are read repeatedly, because a late report of the node may have reached another registrar.
			isDue = !s.wasSilent[id] || now.Sub(s.read[id]) >= rereadAfter
		}
		if !isDue || len(isSilent) == maxReread {
			continue
		}
		open, err := s.entries.OpenOn(s.lifetime, id, maxRunsPerNode)
		if err != nil {
			return err
		}
		report.Open = append(report.Open, open...)
		isSilent[id] = !answers
	}
	if s.dispatcher.Load().Tell(report) {
		for id := range isSilent {
			s.read[id], s.wasSilent[id] = now, isSilent[id]
		}
	}
	return nil
}

// expireCancels drops the stored cancels for nodes that have been silent for MaxSilence, by when all of their runs are
// lost anyway. The time counts from the first call that finds a node silent, and restarts if the node answers.
func (s *livenessMonitor) expireCancels(silent map[identity.UUID]bool) {
	maps.DeleteFunc(s.undeliverable, func(id identity.UUID, _ time.Time) bool { return !silent[id] })
	for id := range silent {
		if since := s.undeliverable[id]; since.IsZero() {
			s.undeliverable[id] = time.Now()
		} else if time.Since(since) >= detector.MaxSilence {
			s.dropCancels(id)
		}
	}
}

// forecast asks the dispatcher when the runs of silent nodes will be declared lost, and stores that estimate in
// SettlesAt, in whole seconds and, like all times of runs, in UTC. The field stays zero if no dispatcher answers, or it
// knows no time.
func (h *History) forecast(runs []journal.Run) {
	var silent []*journal.Run
	var ids []identity.UUID
	for i := range runs {
		if r := &runs[i]; r.IsSilent() && r.SettlesAt.IsZero() {
			silent, ids = append(silent, r), append(ids, r.ID)
		}
	}
	// A registrar without a queue has no dispatcher.
	if len(ids) == 0 || h.dispatcher.Load() == nil {
		return
	}
	ctx, stop := context.WithTimeout(h.lifetime, shortWait)
	defer stop()
	a, _ := (&queue.Client{Bus: h.cfg.Bus, Realm: h.cfg.Realm}).Try(ctx, queue.Forecast(ids))
	// SettlesIn has the time that each run has left, in the order of ids. It is empty after an error.
	for i, left := range a.SettlesIn[:min(len(a.SettlesIn), len(silent))] {
		// A negative duration means that the dispatcher does not know the run.
		if left >= 0 {
			silent[i].SettlesAt = time.Now().Add(left).UTC().Round(time.Second)
		}
	}
}
