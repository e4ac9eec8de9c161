package manager

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
)

// This file gives the queue the results that are too large for the history, if steps wait for them (R20). A step may be
// queued at any time, so the node keeps offering a result for as long as it has it.

const (
	// offerPause is the time before each offer. A step that has ended by then needs no copy.
	offerPause = 2 * time.Second
	// Limit (runs): Time in which a stopping node uploads the large results for which steps wait: {}. It leaves the rest in
	// its state directory, and the next node there uploads them.
	uploadTimeout = time.Minute
)

// hasUnsavedResult reports whether only this node has the result of r, and may pass it on. The manager's lock is held.
func (r *run) hasUnsavedResult() bool {
	if len(r.output.result) <= journal.MaxRecordResult || r.private || r.isResultKept {
		return false
	}
	return cmp.Or(r.undecidedEnd, &r.End).Run.State == journal.RunOK
}

// unsavedResults returns the runs with unsaved results for which selects returns true, and these results.
func (m *Manager) unsavedResults(selects func(*run) bool) (all []*run, results []queue.Result) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.all {
		if r.hasUnsavedResult() && selects(r) {
			all, results = append(all, r), append(results, queue.Result{Run: r.id, Data: r.output.result})
		}
	}
	return all, results
}

// offerResults offers the unsaved results at intervals while there are any, until ctx is done.
func (m *Manager) offerResults(ctx context.Context) {
	for awaitSignal(ctx, m.newResults) {
		for hasMore := true; hasMore && sleep.For(ctx, offerPause) == nil; {
			offered, _ := m.saveResults(ctx) // The next offer repeats what has failed.
			hasMore = offered > 0
		}
	}
}

// saveResults offers all unsaved results, and returns their number. After an error, the queue may lack some that it wants.
func (m *Manager) saveResults(ctx context.Context) (offered int, _ error) {
	all, results := m.unsavedResults(func(*run) bool { return true })
	needs, err := m.dispatcher.KeepResults(ctx, m.node.ID().Node, results)
	for i, r := range all {
		m.mu.Lock()
		isNews := needs[i] == queue.ResultRefused && !r.isResultRefused
		r.isResultRefused = r.isResultRefused || isNews
		r.isResultKept = r.isResultKept || needs[i] == queue.ResultKept
		m.mu.Unlock()
		if isNews {
			// Log: A step waits for the result of `run`, which has `bytes` and exceeds the [limits](limits.md#runs) of the queue. The
			// step fails if it reads the result after this node has stopped. Raise `--history-size`, or return an address instead.
			m.log.Error("result is too large to keep for its step", slog.String("run", r.id.String()), slog.Int("bytes", len(results[i].Data)))
		}
	}
	return len(all), err
}

// leaveResults makes the last offer of a stopping node. If that fails, the results go into the notes, because nobody knows
// which of them are needed.
func (m *Manager) leaveResults() {
	ctx, stop := context.WithTimeout(context.Background(), uploadTimeout)
	defer stop()
	_, err := m.saveResults(ctx)
	// The uploads of other nodes may take the room for a moment.
	for errors.Is(err, cluster.ErrBusy) && sleep.For(ctx, offerPause) == nil {
		_, err = m.saveResults(ctx)
	}
	if err == nil {
		return
	}
	// Only a run from the queue proves that the cluster has a queue, without which the notes would pile up.
	_, results := m.unsavedResults(func(r *run) bool { return r.assignment != nil })
	m.outbox.notes.LeaveResults(results)
}
