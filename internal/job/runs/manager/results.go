package manager

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/journal"
)

// This file gives the queue the results that are too large for the history, if steps wait for them (R20). A step may be
// queued at any time, so the node keeps offering a result for as long as it has it.

const (
	// The pause between two offers of a result doubles within these bounds, because most results never get a step.
	offerPause, maxOfferPause = 2 * time.Second, 16 * time.Second
	// Limit (runs): Large results that a stopping node leaves in its state directory: {bytes}. It uploads the others if the
	// servers answer, and otherwise logs an error for each for which a step is known to wait.
	maxNotedResults = 2 * queue.MaxKeptResult
	// lastOfferTimeout is how long a stopping node waits for the needs before it writes its notes. Docker kills a
	// container ten seconds after it has told it to stop.
	lastOfferTimeout = 2 * time.Second
	diskTimeout      = 10 * time.Second // How long a failing disk may put off the uploads.
	// Limit (runs): Time in which a stopping node uploads the large results for which steps wait: {}. It leaves the rest in
	// its state directory, and the next node there uploads them.
	uploadTimeout = time.Minute
)

// A largeResult is the state of a result that the node offers to the queue. The manager's lock guards it.
type largeResult struct {
	// held keeps the result until the queue has it or does not want it, because the cache may drop it at any time.
	// The held results take at most as much again as the cache, unless there is only one. A further one may be dropped,
	// which the node logs as an error if a step waits for it.
	held         []byte
	need         queue.ResultNeed // The last one that was known.
	isLogged     bool             // The log has said that the queue cannot keep it.
	isWrittenOff bool             // It is dropped, and the queue has answered since.
}

// hasLargeResult reports whether r, which is just ending, has a result for the queue. The manager's lock is held.
func (r *run) hasLargeResult() bool {
	return len(r.Result) > journal.MaxRecordResult && !r.private && r.Run.State == journal.RunOK
}

// holdResult begins the offers if r, which is just ending, has a large result. m.mu is held.
func (m *Manager) holdResult(r *run) {
	if !r.hasLargeResult() {
		return
	}
	r.large = new(largeResult)
	if m.heldBytes == 0 || m.heldBytes+len(r.Result) <= m.limits.Memory {
		r.large.held = r.Result
		m.heldBytes += len(r.Result)
	}
	chans.Signal(m.newResults)
}

// release leaves l to the cache. m.mu is held.
func (m *Manager) release(l *largeResult) {
	m.heldBytes -= len(l.held)
	l.held = nil
}

// forgetResult ends the offers of the result of r. m.mu is held.
func (m *Manager) forgetResult(r *run) {
	if r.large == nil {
		return
	}
	if r.large.need == queue.ResultWanted && m.stopped.Err() == nil { // After the stop, the notes have it.
		queue.Result{Run: r.id}.LogRefusal(m.log)
	}
	m.release(r.large)
	r.large = nil
}

// largeResults returns the runs with large results for which selects returns true, and these results.
func (m *Manager) largeResults(selects func(*run) bool) (all []*run, results []queue.Result) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.all {
		if r.large == nil || r.large.isWrittenOff || !selects(r) {
			continue
		}
		data := r.output.result
		if data == nil {
			data = r.large.held
		}
		all, results = append(all, r), append(results, queue.Result{Run: r.id, Data: data})
	}
	return all, results
}

// noteNeeds records what the queue has said about the results of all. err is the error of that offer.
func (m *Manager) noteNeeds(all []*run, results []queue.Result, needs []queue.ResultNeed, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, r := range all {
		l, need := r.large, needs[i]
		if errors.Is(err, queue.ErrNoQueue) { // Then no step can wait.
			need = queue.ResultUnneeded
		}
		if l == nil || need == queue.ResultUnknown {
			continue
		}
		l.need, l.isWrittenOff = need, results[i].Data == nil
		if !need.IsOpen() {
			m.release(l)
		}
		if need == queue.ResultRefused && !l.isLogged {
			l.isLogged = true
			results[i].LogRefusal(m.log)
		}
	}
}

// offerResults offers each large result at once, and then at intervals until the queue has it, or ctx is done.
func (m *Manager) offerResults(ctx context.Context) {
	var again <-chan time.Time
	for pause := offerPause; ; {
		select {
		case <-m.newResults:
			pause = offerPause
		case <-again:
			pause = min(2*pause, maxOfferPause)
		case <-ctx.Done():
			return
		}
		again = nil
		offered, _ := m.saveResults(ctx, func(r *run) bool { return r.large.need != queue.ResultKept })
		if offered > 0 { // The next offer also repeats what has failed.
			again = time.After(pause)
		}
	}
}

// saveResults offers the selected results, uploads the wanted ones, and returns the number of all.
func (m *Manager) saveResults(ctx context.Context, selects func(*run) bool) (offered int, _ error) {
	all, results := m.largeResults(selects)
	needs, err := m.dispatcher.KeepResults(ctx, m.node.ID().Node, results)
	m.noteNeeds(all, results, needs, err)
	return len(all), err
}

// noteResults briefly offers all results of a stopping node, and writes those to the notes that the queue may need. That
// includes kept ones, whose copies a dispatcher of release 0.6.0 removes. It returns the runs of those results.
func (m *Manager) noteResults(ctx context.Context) []*run {
	all, results := m.largeResults(func(*run) bool { return true })
	asking, stop := lag.WithTimeout(ctx, lastOfferTimeout)
	defer stop()
	needs, err := m.dispatcher.NeedsOf(asking, m.node.ID().Node, results)
	m.noteNeeds(all, results, needs, err)
	noted, left := m.chooseNoted(all, results, needs)
	writing, stop := context.WithTimeout(ctx, diskTimeout)
	defer stop()
	m.outbox.notes.LeaveResults(writing, left)
	return noted
}

// chooseNoted returns those of all, and of their results, that go into the notes. needs are from the last offer.
func (m *Manager) chooseNoted(all []*run, results []queue.Result, needs []queue.ResultNeed) (noted []*run, left []queue.Result) {
	m.mu.Lock()
	defer m.mu.Unlock()
	room := maxNotedResults
	for i, r := range all {
		// Without a queue, the notes would pile up. An earlier answer proves that there is one, and so does a queued run.
		hasQueue := r.assignment != nil || r.large != nil && r.large.need != queue.ResultUnknown
		mayBeNeeded := needs[i] == queue.ResultWanted || needs[i] == queue.ResultUnknown && hasQueue
		size := len(results[i].Data)
		if !mayBeNeeded || size == 0 {
			continue
		}
		if size <= min(room, queue.MaxKeptResult) {
			noted, left = append(noted, r), append(left, results[i])
			room -= size
		}
	}
	return noted, left
}

// leaveResults saves the results of a stopping node: first in its notes, and then in the queue if that wants them.
func (m *Manager) leaveResults() {
	ctx, stop := context.WithTimeout(context.Background(), uploadTimeout)
	defer stop()
	noted := m.noteResults(ctx)
	isWanted := func(r *run) bool { return r.large.need == queue.ResultWanted }
	wanted, _ := m.largeResults(isWanted)
	_, err := m.saveResults(ctx, isWanted)
	// The uploads of other nodes may take the room for a moment.
	for errors.Is(err, cluster.ErrBusy) && sleep.For(ctx, offerPause) == nil {
		_, err = m.saveResults(ctx, isWanted)
	}
	rest, unsaved := m.largeResults(isWanted)
	for i, r := range rest {
		if !slices.Contains(noted, r) {
			unsaved[i].LogRefusal(m.log)
		}
	}
	hasUnknown := slices.ContainsFunc(noted, func(r *run) bool { return !slices.Contains(wanted, r) })
	if len(rest) == 0 && !hasUnknown {
		m.outbox.notes.LeaveResults(ctx, nil)
	}
}
