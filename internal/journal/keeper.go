package journal

import (
	"context"

	"github.com/tandem-actors/tandem/identity"
)

// A RunKeeper holds the runs of a node. Its methods must not block.
type RunKeeper interface {
	// Runs returns a copy of all runs.
	Runs() []Run
	// RunsWith returns a copy of those that have these ids.
	RunsWith([]identity.UUID) []Run
	// Output returns the last size bytes of the output of a run, for people.
	Output(id identity.UUID, size int) []byte
	// TakesQueued reports whether the node takes runs from the queue of the registrars.
	TakesQueued() bool
}

// KeepRuns makes the node answer questions about the runs of k, and tells the registrars whether it takes queued runs.
func (n *Node) KeepRuns(k RunKeeper) {
	n.mu.Lock()
	n.runs = k
	n.mu.Unlock()
	n.takes.Store(k.TakesQueued())
	n.sendState()
}

// sendState tells the collectors the number of the last published event, and whether the node keeps runs. One that misses
// that gets it with its next poll.
func (n *Node) sendState() {
	n.mu.Lock()
	keepsRuns := n.runs != nil
	n.mu.Unlock()
	last := n.published.Load()
	_ = n.send(&batch{After: last, To: last, IsGreeting: keepsRuns, Takes: n.takes.Load()})
}

// SaveTails sends the registrars an encoded runs.TailReport, and waits until one has stored it.
func (n *Node) SaveTails(ctx context.Context, report []byte) error {
	_, err := n.bus.Request(ctx, n.subjects.batches(n.id.UUID.String()), n.encode(&batch{Tails: report}))
	return err
}

// maxOutput is how many bytes of a run's output a registrar gets.
const maxOutput = 32 << 10

// answerRuns fills b with the runs, or the output of one run, that q asks for.
func (n *Node) answerRuns(q *question, b *batch) {
	n.mu.Lock()
	k := n.runs
	n.mu.Unlock()
	b.Takes = n.takes.Load()
	if k == nil {
		return
	}
	if q.Runs == nil {
		b.Output = k.Output(q.Output, min(maxOutput, q.room/2))
		return
	}
	b.Runs = new(q.Runs.Page(runsFor(k, q)))
	for i := range b.Runs.Runs {
		b.Runs.Runs[i].Reason = clip(b.Runs.Runs[i].Reason)
	}
}

// runsFor returns the runs of k that may answer q.
func runsFor(k RunKeeper, q *question) []Run {
	if len(q.IDs) > 0 {
		return k.RunsWith(q.IDs)
	}
	if id := wholeID(q.Runs.ID); id != (identity.UUID{}) {
		return k.RunsWith([]identity.UUID{id})
	}
	return k.Runs()
}
