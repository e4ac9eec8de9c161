package manager

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

const (
	flushTimeout = 2 * time.Second       // How long a node waits for registrars to store its records.
	briefRun     = 20 * time.Millisecond // The begin of a shorter run from the queue is not reported.
)

// describe sets the id, the record and the client-visible fields of the new run r, which has not begun. The summary of
// the arguments stays only in the record, because it is private to the run's owner and to admins.
func (m *Manager) describe(r *run, s *runs.StartRequest, by string) {
	r.id = s.ID
	r.record = runs.RecordOf(s.ID, s.Actor, by, &s.Spec, r.private)
	r.key, r.request = s.Spec.Key, s.Spec.Request
	if r.assignment == nil && runs.HasLargeArguments(r.record) {
		r.largeArgs = &s.Spec
	}
	r.Run = r.record.Run
	r.Run.Node, r.Run.State = m.node.ID().Node, journal.RunQueued
	// Kept tells clients that the node has the run's output.
	r.Run.Kept = true
	r.Run.Summary = ""
}

// currentRecord returns the history record of r with its current state, but without arguments, result and output. The manager's
// lock is held.
func (r *run) currentRecord() journal.RunRecord {
	record := *r.record
	record.Run, record.Args = r.Run, nil
	// r.Run lacks the summary of the arguments, and its progress may have private text.
	record.Run.Summary = r.record.Run.Summary
	record.Run.Progress = r.publicProgress()
	return record
}

// report sends the current state of r to the dispatcher. The final record also has the result and the last output,
// unless the pool keeps these private. report also notes whether the record has the whole result and output (fitsRecord).
// If not, a draining node waits for a client to read them.
//
// r.Result must still be set at the end. m.mu is held.
func (m *Manager) report(r *run) {
	if r.state != over {
		m.consumer.noteChange(r.id)
		return
	}
	record := r.currentRecord()
	d := runs.DetailsOf(&r.End)
	d.Wave, d.Span = r.wave, r.cancelSpan
	d.Log = r.recordedLog()
	record.NoRetry, record.RetryIn = r.noRetry, r.retryIn
	// Output comes in numbered pieces, called frames. Each attempt has its own range of numbers, and frames counts only
	// those of this attempt.
	frames := r.output.last - runs.FramesBefore(&r.Run)
	if frames > 0 {
		record.Frames = r.output.last
	}
	// Without result and output, there is nothing that a reader could miss, so a draining node need not wait for one.
	r.isRead = job.IsEmpty(r.Result) && frames == 0
	if r.private {
		// NoResult says that there was a result, which the record omits.
		record.NoResult = !job.IsEmpty(r.Result)
		d.Stack = ""
		d.Message = ""
		record.Run.Reason = r.publicReason()
	} else {
		record.Result, record.Output = r.Result, r.output.lastFrames(withoutText)
		size := r.output.length - r.output.textLength
		d.MayHaveCopy = r.Run.State == journal.RunOK && r.isLarge(r.Result)
		fitsResult := len(r.Result) <= journal.MaxRecordResult || d.MayHaveCopy
		r.fitsRecord = fitsResult && frames == uint64(len(record.Output)) && size <= journal.MaxRecordOutput
	}
	if d != (runs.Details{}) {
		record.Details = d.Encode()
	}
	// No further record follows, so free the arguments.
	r.record = nil
	m.consumer.addEnd(r.assignment, record)
}

// stateOf returns what the dispatcher may lack about the attempt id on this node, if that has begun. An end is among that only
// after the dispatcher has confirmed it, and then lacks the result and the output. m.mu is held.
func (m *Manager) stateOf(id identity.UUID) (_ journal.RunRecord, ok bool) {
	r := m.all[id]
	if r == nil {
		return journal.RunRecord{}, false
	}
	switch {
	case r.state == running:
		return r.currentRecord(), true
	case r.Run.IsOver() && !m.consumer.holds(id):
		return journal.RunRecord{Run: r.listed(), Key: r.key, Request: r.request, Partial: true, NoArgs: true, NoRetry: true}, true
	}
	return journal.RunRecord{}, false
}

// restate has the states of all running runs sent again, and with withEnds the ends that m remembers (W9). m.mu is held.
func (m *Manager) restate(withEnds bool) {
	for id, r := range m.all {
		if r.state == running || withEnds && r.state == over {
			m.consumer.noteChange(id)
		}
	}
}

// reportBegin tells the dispatcher that r has begun. For a run from the queue it waits a moment first, which spares the
// store a write if the run ends at once. m.mu is held.
func (m *Manager) reportBegin(r *run) {
	if r.assignment == nil {
		m.report(r)
		return
	}
	r.beginTimer = time.AfterFunc(briefRun, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if r.state == running {
			m.report(r)
		}
	})
}

// stateForClient returns the state of r. If r is over, it first waits for the store to have that end, so that no client
// sees an end that a crash of this node could undo (R9). m.mu is not held.
func (m *Manager) stateForClient(r *run) journal.Run {
	run := m.snapshot(r)
	if run.IsOver() {
		m.awaitStored(r)
	}
	return run
}

// awaitStored waits briefly until the dispatcher has confirmed the present states of these runs. If it has not, the ends
// are synced to the local disk. m.mu is not held.
func (m *Manager) awaitStored(all ...*run) {
	isStored := func() bool {
		all = slices.DeleteFunc(all, func(r *run) bool {
			isEnding := r.state.isFinal() && m.consumer.holds(r.id)
			return !isEnding && m.consumer.changed[r.id] == 0
		})
		return len(all) == 0
	}
	if !m.consumer.awaitConfirmed(isStored) {
		m.outbox.awaitSync()
	}
}

// publicReason returns the reason of r for the history. For a private run, the text of a failure is replaced, because
// it may quote arguments or standard error. A plain exit status reveals neither, and stays.
func (r *run) publicReason() string {
	hasOwnText := r.Exit == nil && r.Run.Reason != queue.SnoozeFailure
	isHidden := r.private && r.Run.State == journal.RunFailed && hasOwnText
	switch {
	case isHidden && r.isDone:
		return doneText + runs.PrivateReason
	case isHidden:
		return runs.PrivateReason
	}
	return r.Run.Reason
}

// listed returns the state of r for registrars. The reason and the progress omit the texts of a private run.
func (r *run) listed() journal.Run {
	listed := r.Run
	listed.Reason = r.publicReason()
	listed.Progress = r.publicProgress()
	return listed
}

// lastFrames returns the newest frames of o for a history record, at most MaxRecordFrames. It may return more bytes
// than a record holds, because records are trimmed later.
func (o *output) lastFrames(n numbering) (frames []journal.RunFrame) {
	var views []runs.Block
	blocks, next := o.kept(n), o.newest(n)+1
	// Take blocks for twice the record's limit, since their size includes the headers of the frames.
	for i, size := len(blocks)-1, 0; i >= 0 && size < 2*journal.MaxRecordOutput; i-- {
		if blocks[i].first(n) < next { // Otherwise it has only text, which n does not count.
			b := blocks[i].view(n)
			views = append(views, b)
			size, next = size+len(b.Data), b.First
		}
	}
	for _, b := range slices.Backward(views) {
		for f := range b.Frames() {
			frames = append(frames, journal.RunFrame{Kind: byte(f.Kind), Data: f.Data})
		}
	}
	return slices.Clip(frames[max(0, len(frames)-journal.MaxRecordFrames):])
}
