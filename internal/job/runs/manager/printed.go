package manager

import (
	"context"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// print adds text that the function of r printed to its output. Text that arrives after the end is dropped.
func (m *Manager) print(r *run, o job.Output) {
	r.writing.Lock()
	defer r.writing.Unlock()
	m.mu.Lock()
	isOver := r.state == over
	m.mu.Unlock()
	if isOver || r.hasReturned {
		return
	}
	// o has the text of only one stream.
	if len(o.Stderr) > 0 {
		m.addFrame(r, runs.Stderr, o.Stderr, true)
	} else {
		m.addFrame(r, runs.Stdout, o.Stdout, true)
	}
}

// closePrinted stops accepting printed text when the work returns, so that the log can be closed.
func (r *run) closePrinted() {
	r.writing.Lock()
	defer r.writing.Unlock()
	r.hasReturned = true
}

// recordedLog returns the tail of the output with printed text, for the history, or nil if r printed nothing. If the
// run's data must stay out of the history (private), it has only the number of frames. The manager's lock is held.
func (r *run) recordedLog() *runs.RecordedLog {
	switch {
	case r.output.printed == 0:
		return nil
	case r.private:
		return runs.LogOf(r.output.newest(withText), nil)
	}
	return runs.LogOf(r.output.newest(withText), r.output.lastFrames(withText))
}

// attachLog serves [runs.AttachLog]: it streams the output of a run, including what its function prints.
func (m *Manager) attachLog(ctx context.Context, c *cluster.Child[journal.Run, cluster.None, runs.Update], a runs.Attachment) (cluster.None, error) {
	a.View.Logs = true
	return m.attach(ctx, c, a)
}

// watchOutput serves [job.WatchOutput]: it streams what the caller's next job in a local pool prints.
func (m *Manager) watchOutput(ctx context.Context, c *job.Watcher, actor identity.UUID) (none cluster.None, _ error) {
	if p := m.actors.pool(actor); p != nil {
		return none, p.ServeOutput(ctx, c)
	}
	return none, cluster.ErrNotFound
}
