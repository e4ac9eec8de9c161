package runs

import (
	"context"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
)

// withKeptResult returns end with the copy of its result that the queue keeps for steps, if end lacks the result and there
// is such a copy. After an error, that is unknown.
func (a Attacher) withKeptResult(ctx context.Context, end End) (End, error) {
	if !end.NoResult || end.Run.State != journal.RunOK || end.Run.Call {
		return end, nil
	}
	q := a.queueClient()
	found, err := q.Try(ctx, queue.FindResult{Run: end.Run.ID}) // Most readers must not wait for an absent dispatcher.
	kept := found.Result
	if kept == nil || kept.Node != end.Run.Node.UUID {
		return end, err
	}
	if err := a.reserve(ctx, kept.Size); err != nil {
		return end, err
	}
	result, err := q.Download(ctx, make([]byte, 0, min(max(kept.Size, 0), queue.MaxKeptResult)), kept.Parts)
	if queue.IsRefused(err, queue.Unknown) { // It has just been removed.
		return end, nil
	}
	if err == nil {
		end.Result, end.NoResult = result, false
		end.Run.Kept = true
	}
	return end, err
}
