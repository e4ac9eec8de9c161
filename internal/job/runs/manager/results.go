package manager

import (
	"context"
	"log/slog"
	"time"

	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/lag"
)

// This file stores what is too large for the record of a run (R20): its result, or the arguments of one that has not
// succeeded. The dispatcher has the arguments of a queued run itself.

const (
	storePause = 2 * time.Second // After a try that has failed.
	// findTimeout is how long the end of a run, or the stop of the node, waits for a dispatcher. Docker kills a container
	// ten seconds after it has told it to stop.
	findTimeout = 2 * time.Second
	diskTimeout = 10 * time.Second // How long a failing disk may put off the uploads.
	// Limit (runs): Time in which a stopping node stores the large results that the servers still lack: {}. It leaves the
	// rest in its state directory, for the next node there. Without one, it names their runs and exits with 1.
	uploadTimeout = time.Minute
)

// isLarge reports whether result, which is that of r, is stored beside its record.
func (r *run) isLarge(result []byte) bool { return len(result) > journal.MaxRecordResult && !r.private }

// storeLarge tries to store the large content of r, whose work has given the answer a. It does so before the end, so that
// whoever sees the end can do without this node. While the servers are away, the notes get the content before they get the
// end, and it is stored later.
func (m *Manager) storeLarge(r *run, a *answer) {
	hasFailed := a.err != nil || a.end.Exit != nil && a.end.Exit.Status != 0
	m.mu.Lock()
	isOpen := !r.state.isFinal() // Otherwise the stop of the node has ended it.
	if isOpen && r.isLarge(a.end.Result) {
		m.hold(r, queue.OfResult, a.end.Result)
	} else if isOpen && hasFailed && !a.isRefusal() {
		m.holdArguments(r)
	}
	content := r.large
	m.mu.Unlock()
	ctx := context.WithoutCancel(m.stopped) // A stop must not let the end overtake the content. Each step has its own deadline.
	if isOpen && content != nil && m.upload(ctx, r, content) != nil {
		m.noteResults(ctx) // If the disk fails, too, the content stays in memory, and the stop tries again.
	}
}

// hold keeps data until the history has it. The node takes no runs while it holds more than [Limits].Memory. m.mu is held.
func (m *Manager) hold(r *run, kind queue.ContentKind, data []byte) {
	r.large = &queue.Content{
		Run: r.id, Kind: kind, Data: data, Attempt: max(r.Run.Attempt, 1), By: r.Run.By, Batch: r.Run.Batch, Ancestors: r.Run.Ancestors,
	}
	m.unstored = append(m.unstored, r)
	m.heldBytes += len(data)
}

// holdArguments holds the large arguments of r, unless it has none or has done so. m.mu is held.
func (m *Manager) holdArguments(r *run) {
	if r.largeArgs != nil {
		m.hold(r, queue.OfArguments, runs.KeptArguments(r.largeArgs))
		r.largeArgs = nil
	}
}

// release gives up the content of r, if it has one. m.mu is held.
func (m *Manager) release(r *run) {
	if r.large != nil {
		m.heldBytes -= len(r.large.Data)
		m.unstored, r.large = without(m.unstored, r), nil
	}
}

// holdResult leaves to the background what the history still needs of r, which is just ending. m.mu is held.
func (m *Manager) holdResult(r *run) {
	hasSucceeded := r.Run.State == journal.RunOK
	if r.large != nil && hasSucceeded != (r.large.Kind == queue.OfResult) {
		m.release(r)
	}
	if !hasSucceeded {
		m.holdArguments(r)
	}
	r.largeArgs = nil
	if r.large != nil {
		chans.Signal(m.newResults)
	}
}

// upload stores the content of r.
func (m *Manager) upload(ctx context.Context, r *run, content *queue.Content) error {
	finding, stop := lag.WithTimeout(ctx, findTimeout)
	defer stop()
	err := m.dispatcher.Find(finding)
	if err == nil {
		err = m.dispatcher.StoreContent(ctx, m.node.ID().Node, content)
	}
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if r.large == content {
		m.release(r)
	}
	return nil
}

// unstoredContents returns the ended runs whose contents the history lacks, and these contents.
func (m *Manager) unstoredContents() (all []*run, contents []*queue.Content) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.unstored {
		if r.state.isFinal() {
			all, contents = append(all, r), append(contents, r.large)
		}
	}
	return all, contents
}

// uploadAll stores the contents of ended runs, up to the first failure.
func (m *Manager) uploadAll(ctx context.Context) error {
	all, contents := m.unstoredContents()
	for i, r := range all {
		if err := m.upload(ctx, r, contents[i]); err != nil {
			return err
		}
	}
	return nil
}

// storeLater stores the contents for which the servers were away, until ctx is done.
func (m *Manager) storeLater(ctx context.Context) {
	for awaitSignal(ctx, m.newResults) {
		if m.uploadAll(ctx) == nil {
			m.noteResults(ctx) // The notes let go of what is stored.
		} else if sleep.For(ctx, storePause) == nil {
			chans.Signal(m.newResults)
		}
	}
}

// noteResults writes the contents that the history lacks to the notes, and reports whether the disk has them.
func (m *Manager) noteResults(ctx context.Context) bool {
	ctx, stop := context.WithTimeout(ctx, diskTimeout)
	defer stop()
	m.noting.Lock()
	defer m.noting.Unlock()
	m.mu.Lock()
	contents := make([]*queue.Content, len(m.unstored))
	for i, r := range m.unstored {
		contents[i] = r.large
	}
	m.mu.Unlock()
	return m.outbox.notes.LeaveResults(ctx, contents)
}

// leaveResults saves the contents of a stopping node: first in its notes, and then in the history. It waits for absent
// servers only if the notes lack them.
func (m *Manager) leaveResults() {
	ctx, stop := context.WithTimeout(context.Background(), uploadTimeout)
	defer stop()
	isNoted := m.noteResults(ctx)
	err := m.uploadAll(ctx)
	for err != nil && !isNoted && sleep.For(ctx, storePause) == nil {
		err = m.uploadAll(ctx)
	}
	if err == nil {
		m.outbox.notes.LeaveResults(ctx, nil)
	} else if !isNoted {
		m.loseUnstored(err)
	}
}

// loseUnstored reports the contents that end with the node because of err.
func (m *Manager) loseUnstored(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.unstored {
		// Log: The node has stopped while the servers were away, and could not write to a state directory, so the large
		// `content` of `run`, which is its result or its arguments, is gone. Queue the work again.
		m.log.Error("content of a run is lost", slog.String("run", r.id.String()), slog.String("content", r.large.Kind.String()), slog.Any("error", err))
		if r.large.Kind == queue.OfResult {
			m.lostResults = append(m.lostResults, r.id)
		}
	}
}
