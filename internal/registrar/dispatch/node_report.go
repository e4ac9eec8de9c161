package dispatch

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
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

// Tell hands a report about silent nodes to the dispatcher without blocking. It returns false if this registrar is not
// the leader, or the previous report is still unprocessed.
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

// applyNodeReport tells the failure detector which nodes are silent, and starts to track the reported runs that began
// without the dispatcher's knowledge. The report may be out of date, but the periodic check reads a run again before it
// is declared lost.
func (s *queueState) applyNodeReport(v NodeReport) {
	s.detector.Advance(time.Now())
	s.detector.SetSilent(v.Silent)
	for _, e := range v.Open {
		// A run with retries left may be back in the queue by now, and must not be tracked as being on a node.
		if !e.Record.Run.MayRetry() {
			s.discover(e)
		}
	}
}
