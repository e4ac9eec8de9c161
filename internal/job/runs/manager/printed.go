package manager

import (
	"context"
	"crypto/sha256"
	"slices"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/work"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/runlog"
	"github.com/tandem-actors/tandem/journal"
)

// A printed is the output of a function for readers with [runs.View].Logs: its messages, and what it has printed.
//
// Other readers must not notice that text, by the numbers of frames or by messages that it has pushed out. So a run
// gets this second output when it first prints. It begins as a copy of the first, and the cursors of readers stay
// valid.
type printed struct {
	output  *output
	log     *runlog.Writer // The run's lock writing guards it, and written.
	written uint64
}

// printedID derives the id of a run's second log, which includes printed text, from the id of its first log.
func printedID(logID identity.UUID) (id identity.UUID) {
	sum := sha256.Sum256(logID[:])
	copy(id[:], sum[:])
	// Keep the timestamp of the UUID, because logs are removed in the order of their ids.
	copy(id[:6], logID[:])
	// Set a UUID version that no run has, so that the id cannot collide with that of a run.
	id[6] |= 0x80
	return id
}

// source returns the output that a reader gets, and the id of its log. The manager's lock is held. A function that
// printed text has a second output that includes this text, for the readers that want logs.
func (r *run) source(wantsLogs bool) (*output, identity.UUID) {
	if wantsLogs && r.printed != nil {
		return r.printed.output, printedID(r.logID)
	}
	return r.output, r.logID
}

// print stores text that the function of r printed. The first text creates the run's second output, which only readers
// of logs get. Text that arrives after the work returned is dropped.
func (m *Manager) print(r *run, o job.Output) {
	r.writing.Lock()
	defer r.writing.Unlock()
	// openPrinted fails if the run is already over.
	if r.hasReturned || r.printed == nil && !m.openPrinted(r) {
		return
	}
	// o has the text of only one stream.
	if len(o.Stderr) > 0 {
		m.writePrinted(r, runs.Stderr, o.Stderr)
	} else {
		m.writePrinted(r, runs.Stdout, o.Stdout)
	}
}

// openPrinted creates the second output of r, which has printed text as well as messages, and its log file. It begins
// as a copy of the first output, so that the positions of readers stay valid. openPrinted reports false if r is over.
// r.writing is held.
func (m *Manager) openPrinted(r *run) (ok bool) {
	m.mu.Lock()
	if r.state == over {
		m.mu.Unlock()
		return false
	}
	r.printed = &printed{output: m.outputs.copy(r.output), written: r.written}
	blocks := slices.Clone(r.output.blocks)
	m.mu.Unlock()
	r.printed.log = m.logs.create(printedID(r.logID), blocks)
	return true
}

// writePrinted adds a frame to the second output of r, which includes printed text: to its log file if the node keeps
// logs, and then to memory. r.writing is held.
func (m *Manager) writePrinted(r *run, kind runs.Kind, data []byte) {
	p := r.printed
	p.written++
	if p.log != nil {
		p.log.Write(p.written, runs.AppendFrame(nil, kind, data))
	}
	m.addFrame(r, p.output, kind, data)
}

// closePrinted stops accepting printed text when the work returns, and closes the log of that text. This log gets no
// outcome, because the run's main log has it.
func (r *run) closePrinted() {
	r.writing.Lock()
	defer r.writing.Unlock()
	r.hasReturned = true
	if r.printed != nil {
		r.printed.log.Close(nil)
	}
}

// recordedLog returns the tail of the output with printed text, for the history, or nil if r printed nothing. If the
// run's data must stay out of the history (private), it has only the number of pieces of output. The manager's lock is
// held.
func (r *run) recordedLog() *runs.RecordedLog {
	if r.printed == nil {
		return nil
	}
	// The temporary record only serves to apply the history's limits on output.
	record := journal.RunRecord{Frames: r.printed.output.last}
	if !r.private {
		record.Output = r.printed.output.lastFrames()
		work.Trim(&record)
	}
	return runs.LogOf(&record)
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
