package manager

import (
	"context"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

const (
	flushTimeout = 2 * time.Second       // How long a node waits for registrars to store its records.
	briefRun     = 20 * time.Millisecond // The begin of a shorter run from the queue is not reported.
)

// describe sets the id, the record and the client-visible fields of the new run r, except for its state. The summary of
// the arguments stays only in the record, because it is private to the run's owner and to admins.
func (m *Manager) describe(r *run, s *runs.StartRequest, by string) {
	r.id = s.ID
	r.record = runs.RecordOf(s.ID, s.Actor, by, &s.Spec, r.private)
	if r.assignment == nil && runs.HasLargeArguments(r.record) {
		r.largeArgs = &s.Spec
	}
	r.Run = r.record.Run
	r.Run.Node = m.node.ID().Node
	// Kept tells clients that the node has the run's output.
	r.Run.Kept = true
	r.Run.Summary = ""
}

// currentRecord returns the history record of r with its current state, but without result and output. The manager's
// lock is held.
func (r *run) currentRecord() journal.RunRecord {
	record := *r.record
	record.Run = r.Run
	// r.Run lacks the summary of the arguments, and its progress may have private text.
	record.Run.Summary = r.record.Run.Summary
	record.Run.Progress = r.publicProgress()
	return record
}

// report sends the current state of r to the registrars. The final record also has the result and the last output,
// unless the pool keeps these private. The node keeps that record on disk (m.outbox) until the registrars have stored
// it. For a run from the queue, it goes through the dispatcher. report also notes whether the record has the whole
// result and output (fitsRecord). If not, a draining node waits for a client to read them.
//
// r.Result must still be set at the end. m.mu is held.
func (m *Manager) report(r *run) {
	record := r.currentRecord()
	if r.state != over {
		// The call that starts the run needs a copy, to get the run listed before it answers its client.
		if r.firstRecord != nil {
			*r.firstRecord = record
		}
		m.node.Internal(door.Key{}).Journal().Report(record)
		return
	}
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
	if r.assignment != nil {
		m.consumer.addEnd(r.assignment, record)
		return
	}
	m.node.Internal(door.Key{}).Journal().Report(record)
	// The journal may drop the record under load. The outbox then resends it to the dispatcher.
	record.Trim()
	m.outbox.addEnd(record, nil)
}

// reportBegin tells the registrars that r has begun. For a run from the queue it waits a moment first: they know its
// node already, and are spared a write if the run ends at once. m.mu is held.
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

// stateForClient returns the state of r. If r is over, it first stores that end, so that no client sees an end that a
// crash of this node could undo (R9). If that fails, Unconfirmed asks the client to store it. m.mu is not held.
func (m *Manager) stateForClient(r *run) journal.Run {
	run := m.snapshot(r)
	run.Unconfirmed = run.IsOver() && len(m.storeEnds(r)) > 0
	return run
}

// storeEnds sends the final states of the finished runs among all to the registrars' store, unless they are known to be
// there, and waits briefly. If that fails, it syncs them to the local disk, and returns them, so that the client can
// pass them on.
func (m *Manager) storeEnds(all ...*run) (ends []journal.Run) {
	m.mu.Lock()
	for _, r := range all {
		// A run from the queue reports its end to the dispatcher, and m.consumer holds it until that is confirmed.
		// Other runs report through the journal.
		if r.Run.IsOver() && (m.consumer.holds(r.id) || !m.node.Internal(door.Key{}).Journal().IsReported(r.id)) {
			ends = append(ends, r.listed())
		}
	}
	m.mu.Unlock()
	if m.node.Internal(door.Key{}).Journal().StoreEnds(ends...) {
		return nil
	}
	m.outbox.awaitSync()
	return ends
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

// listed returns the state of r for registrars, which store it if they have no record yet. The reason and the progress
// omit the texts of a private run.
func (r *run) listed() journal.Run {
	listed := r.Run
	listed.Reason = r.publicReason()
	listed.Progress = r.publicProgress()
	// Of two states of a run, registrars keep the one with more Moves. Zero keeps this one from replacing the queue's
	// entry, which has the request that is needed to start the run.
	if r.Run.State == journal.RunQueued {
		listed.Moves = 0
	}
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

// announce waits briefly until registrars list the new run r, so that its client finds it.
//
// The registrars' list of a batch's runs decides whether the batch has ended, and which nodes get its cancel, so it
// must not miss a run. For a run of a batch, announce therefore waits until the history has it. isListed is false
// if no registrar has confirmed that.
func (m *Manager) announce(ctx context.Context, r *run) (isListed bool) {
	m.mu.Lock()
	// r.firstRecord is a copy of the record that was reported when the run began. It is needed only once.
	record := *r.firstRecord
	r.firstRecord = nil
	m.mu.Unlock()
	if record.Run.Batch != (identity.UUID{}) {
		return m.node.Internal(door.Key{}).Journal().Confirm(ctx, record) == nil
	}
	m.node.Internal(door.Key{}).Journal().Announce(ctx, record)
	return true
}
