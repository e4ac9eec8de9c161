package manager

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// attach streams the output of a run to one reader, from memory or else from the log file. The size of a large message
// is announced first, and the reader answers when it has room for it. A reader leaves by closing its side of the
// stream, so that the reload of a page is not recorded as a cancel.
func (m *Manager) attach(ctx context.Context, c *cluster.Child[journal.Run, cluster.None, runs.Update], a runs.Attachment) (none cluster.None, err error) {
	r, err := findOutput(ctx, m, a)
	if err != nil {
		return none, err
	}
	// If r is about to get a worker, wait briefly, so that the reader sees it running.
	r.awaitBegin(ctx)
	// The dispatcher may tell a client of an end before it tells this node. That client must not see the run open again.
	// If the decision does not arrive in time, the error makes the client read the history.
	if a.IsOver && m.isUndecided(r) {
		if err := r.awaitDecision(ctx); err != nil {
			return none, err
		}
	}
	var broken error // Why the stream from the reader has ended.
	// Readers are counted, because a run may be canceled after some time without one. The error shows whether the link
	// to the reader's gateway broke, in which case the reader gets extra time to come back.
	m.countReader(ctx, r, a.View, +1, nil)
	defer func() { m.countReader(ctx, r, a.View, -1, errors.Join(err, broken)) }()
	at, state := m.newCursor(r, a.View), m.stateForClient(r)
	// The stream opens with the run's state. A reader that saw it queued is told to attach again when the run begins,
	// and so gets the new state.
	at.wasQueued = state.State == journal.RunQueued
	if err := c.Started(ctx, state); err != nil {
		return none, err
	}
	wantsOnlyNew := a.View.Tail != nil && *a.View.Tail == 0 && !a.View.NoFollow
	// Tell the reader how many frames it skips, so that it can resume there if it must attach again.
	if wantsOnlyNew && at.At > 0 && !state.IsOver() {
		if err := c.Send(ctx, runs.Update{Skipped: at.At}); err != nil {
			return none, err
		}
	}
	reading, left := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer left()
	s := sender{m: m, r: r, to: c, at: at, answers: make(chan struct{}, 1)}
	wg.Go(func() {
		defer left()
		for _, err := range c.All(reading) { // This loop ends when the reader leaves.
			broken = err
			// One pending answer is enough, and a second one would block.
			if err == nil && len(s.answers) == 0 {
				s.answers <- struct{}{}
			}
		}
	})
	for reading.Err() == nil {
		// step sends one message, or returns what to wait for. An error after the reader left is no failure.
		wait, err := s.step(reading)
		if err != nil && reading.Err() == nil {
			return none, err
		}
		if wait != nil {
			select {
			case <-wait:
			case <-reading.Done():
			}
		}
	}
	return none, context.Cause(ctx)
}

// findOutput returns the run or the attempt that a reader asks for, from memory or from its log.
func findOutput(ctx context.Context, m *Manager, a runs.Attachment) (*run, error) {
	mayBeLog := queue.MayBeLogID(a.ID)
	if mayBeLog && !a.IsRun { // A run with the same id must not hide the attempt.
		if r := findAttempt(m, a.ID); r != nil {
			return r, nil
		}
	}
	// The reader may learn that the run comes here before this node does, so the lookup may wait for the dispatcher.
	r, err := m.findArriving(ctx, a.ID)
	if err != nil && !mayBeLog {
		if logged := m.logs.loadRun(a.ID); logged != nil {
			return logged, nil
		}
	}
	return r, err
}

// findAttempt returns the attempt whose log has that id, or nil.
func findAttempt(m *Manager, id identity.UUID) *run {
	m.mu.Lock()
	r := m.attempts[id]
	isInMemory := r != nil && r.state != starting
	m.mu.Unlock()
	if isInMemory {
		return r
	}
	return m.logs.loadRun(id)
}

// awaitBegin waits for a moment while r is on its way to a worker, so that a reader sees it running.
func (r *run) awaitBegin(ctx context.Context) {
	// A run that is not from the queue becomes visible only after it began.
	if r.assignment == nil {
		return
	}
	select {
	case <-r.begun:
	case <-r.done:
	case <-ctx.Done():
	// A run that gets no worker within revokeAfter goes back to the queue. Twice that leaves time for the return.
	case <-time.After(2 * revokeAfter):
	}
}

// A sender sends the output of a run to one reader.
type sender struct {
	m       *Manager
	r       *run
	to      *cluster.Child[journal.Run, cluster.None, runs.Update]
	at      cursor
	pace    pace
	answers chan struct{} // Has a token when the reader has answered an announcement.
}

// step sends the reader's next message, filling in from the log file what is no longer in memory. If the message is too
// large to send unasked, step only announces it and rewinds the cursor, so that no output is held while the reader
// makes room.
//
// If wait is not nil, the caller waits for it before the next step: for new output, for the reader's answer or, after
// the end, for the reader to leave.
func (s *sender) step(ctx context.Context) (wait <-chan struct{}, err error) {
	before := s.at.At
	next, changed := s.m.nextUpdate(s.r, &s.at)
	if changed != nil {
		return changed, nil
	}
	if next.End != nil && next.End.Run.IsOver() {
		s.m.awaitStored(s.r) // A crash must not undo an end that the reader has seen.
	}
	logged := s.m.logs.findMissing(s.r.currentLogID(), &next, &s.at)
	size := next.Size() + logged.size
	if !s.pace.allows(size) {
		s.at.At = before
		// The next step comes after the reader has accepted the offer, and may then send this many bytes.
		s.pace.grant(size)
		return s.answers, s.to.Send(ctx, runs.Update{Offer: size})
	}
	// Wait for memory, which all large messages in flight share.
	free, err := s.m.reserveCopy(ctx, size)
	if err != nil {
		return nil, err
	}
	defer free()
	s.m.logs.readMissing(s.r.currentLogID(), &next, logged)
	// If the reader's tail begins in the middle of a frame, cut off the earlier lines.
	s.at.CutFirst(&next.Frames)
	if err := s.to.Send(ctx, next); err != nil || next.End == nil {
		return nil, err
	}
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	// With Moved, the End only tells the reader to attach again. A draining node may stay up so that a client can still
	// read the run. isRead ends that wait once a reader got the real end, with the result or all output.
	isFinalEnd := !next.Moved && next.End.Run.IsOver()
	if isFinalEnd && (s.r.hadResult || s.at.At >= s.r.output.last) {
		s.r.isRead = true
	}
	return ctx.Done(), nil
}

// countReader records that a reader of r arrived (n is +1) or left with err (n is -1), and restarts the countdown that
// cancels a run without readers. It remembers the gateway node through which the reader came, if any, and whether the
// link to it broke, because the client then gets extra time to reconnect. A reader that wants only the end does not
// keep the run going.
func (m *Manager) countReader(ctx context.Context, r *run, v runs.View, n int, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !v.OnlyEnd {
		r.client.gateway = gatewayOf(caller(ctx))
		r.client.isCut = r.client.gateway != "" && errors.As(err, new(*cluster.LinkLost))
		// promised is the countdown that the run had in the queue, which may be longer. It gives the client time to
		// find this node, so it applies only until a reader attaches.
		r.client.promised = 0
		r.Run.Attached += n
		m.resetUnattended(r)
	}
	m.readers += n
}

// A cursor is what the manager knows of a reader.
type cursor struct {
	runs.Cursor
	wantsLogs bool              // It also gets what a function has printed.
	numbering numbering         // That of the latest message, and of pieces.
	wasQueued bool              // The reader was told that the run has not begun.
	pieces    []piece           // The unread parts of the segment of the log that was loaded last.
	progress  *journal.Progress // The last that the reader has got.
}

// newCursor returns the position in the output of r at which a reader with view v begins. For a tail, it counts lines
// backward, first in memory and then in the log file, without holding the lock.
func (m *Manager) newCursor(r *run, v runs.View) cursor {
	m.mu.Lock()
	n := r.output.numberingFor(v.Logs)
	last := r.output.newest(n)
	var blocks []block
	if v.Tail != nil {
		blocks = slices.Clone(r.output.kept(n))
	}
	m.mu.Unlock()
	c := v.Cursor(last, func(yield func(runs.Block) bool) {
		for _, b := range slices.Backward(blocks) {
			if !yield(b.view(n)) {
				return
			}
		}
		// Continue in the log file with the frames that precede those in memory, or with all if memory has none.
		before := uint64(math.MaxUint64)
		if len(blocks) > 0 {
			before = blocks[0].first(n)
		}
		m.logs.walkBack(n.logID(r.currentLogID()), before, yield)
	})
	return cursor{Cursor: c, wantsLogs: v.Logs}
}

// nextUpdate returns the next message for a reader, and advances its cursor. In order of precedence, that is a move of
// the run, new progress (only for readers that follow), frames, a retry, or the end. A reader that does not follow gets
// an end as soon as it has the frames it asked for. If there is no message yet, it returns a channel that is closed
// when there may be one.
func (m *Manager) nextUpdate(r *run, c *cursor) (next runs.Update, changed <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := r.output.numberingFor(c.wantsLogs)
	if n != c.numbering {
		c.numbering, c.pieces = n, nil
	}
	switch {
	// The run returned to the queue, or began after the reader saw it queued. Moved makes the reader attach again.
	case r.state == returned, c.wasQueued && r.Run.State != journal.RunQueued:
		next.End, next.Moved = &runs.End{Run: r.Run}, true
	// c.At is the last frame that the reader has, and c.To the last that it wants: the maximum if it follows.
	case c.progress != r.progress && r.state == running && c.To == math.MaxUint64:
		c.progress = r.progress
		next.Progress = r.progress
	// Once the run is over, frames beyond c.To are sent as well, so that its End never comes with output missing.
	case c.At < r.output.newest(n) && (c.At < c.To || r.state == over):
		before := c.At
		next.Frames, c.At = r.output.read(n, before)
		// Dropped counts the frames that left memory unread. InLog marks the output that includes printed text.
		next.Dropped, next.InLog = next.Frames.First-before-1, n == withText
	// The reader has the output of this attempt, and must attach again to find the next one.
	case r.isRetried:
		next.End, next.Moved = &runs.End{Run: r.Run}, true
	case c.At >= c.To && !r.Run.IsOver():
		next.End = &runs.End{Run: r.Run}
	case r.Run.IsOver():
		next.End = new(r.End)
		next.End.Result = r.output.result
		// NoResult says that the cache dropped the result. It does so last, so then nothing of the run is kept.
		next.End.NoResult = r.hadResult && r.output.result == nil
		next.End.Run.Kept = !next.End.NoResult
	case r.changed == nil: // The first reader that waits creates the channel for all.
		r.changed = make(chan struct{})
		fallthrough
	default:
		changed = r.changed
	}
	return next, changed
}

// wakeReaders wakes the readers that wait for output of r. The manager's lock is held.
func (r *run) wakeReaders() {
	if r.changed != nil {
		close(r.changed)
		r.changed = nil
	}
}

// Output implements [journal.RunKeeper]. It returns the last size bytes of the output and result, as text, or nil if
// the run is unknown.
func (m *Manager) Output(id identity.UUID, size int) []byte {
	r, err := m.find(id)
	if err != nil {
		return nil
	}
	return textOf(m, r, size)
}

// textOf returns the last size bytes of the output and result of r. It builds the text without the lock, which is safe
// because the bytes of a block never change.
func textOf(m *Manager, r *run, size int) []byte {
	m.mu.Lock()
	blocks, result := slices.Clone(r.output.blocks), r.output.result
	m.mu.Unlock()
	text := runs.Frame{Kind: runs.Value, Data: result}.Text()
	for i := len(blocks) - 1; i >= 0 && len(text) < size; i-- {
		var before []byte
		for f := range blocks[i].view(withoutText).Frames() {
			before = append(before, f.Text()...)
		}
		text = append(before, text...)
	}
	return text[max(0, len(text)-size):]
}
