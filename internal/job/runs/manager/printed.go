package manager

import (
	"context"
	"slices"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

// print adds text that the function of r printed to its output. Text that arrives after the end is dropped.
func (m *Manager) print(r *run, o job.Output) {
	r.writing.Lock()
	defer r.writing.Unlock()
	if r.hasReturned || r.printed == 0 && !m.openTextLog(r) {
		return
	}
	// o has the text of only one stream.
	if len(o.Stderr) > 0 {
		m.addFrame(r, runs.Stderr, o.Stderr, true)
	} else {
		m.addFrame(r, runs.Stdout, o.Stdout, true)
	}
}

// openTextLog starts the log with printed text, from the messages that are in memory. It reports false if r is over.
// r.writing is held.
func (m *Manager) openTextLog(r *run) (ok bool) {
	m.mu.Lock()
	ok = r.state != over
	blocks := slices.Clone(r.output.blocks)
	m.mu.Unlock()
	if ok {
		r.textLog = m.logs.create(withText.logID(r.logID), blocks)
	}
	return ok
}

// closePrinted stops accepting printed text when the work returns, and closes the log of that text. This log gets no
// outcome, because the run's main log has it.
func (r *run) closePrinted() {
	r.writing.Lock()
	defer r.writing.Unlock()
	r.hasReturned = true
	r.textLog.Close(nil)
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

// watchOutput serves [job.WatchOutput]: it streams what the caller's next job in a local pool prints.
func (m *Manager) watchOutput(ctx context.Context, c *job.Watcher, actor identity.UUID) (none cluster.None, _ error) {
	if p := m.actors.pool(actor); p != nil {
		return none, p.ServeOutput(ctx, c)
	}
	return none, cluster.ErrNotFound
}
