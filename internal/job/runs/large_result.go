package runs

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/journal"
)

const (
	// glanceAtCopy is how long a reader that does not wait for the run looks for the copy of its result.
	glanceAtCopy = 300 * time.Millisecond

	// Limit (runs): Wait of a step for the copy of a large result that its node no longer has: {}. Reading `job.after` then
	// fails.
	awaitCopy = 2 * time.Minute
	copyPause = time.Second // Between two looks for that copy.
)

// errUnkept says that the queue has refused to keep a result.
var errUnkept = errors.New("the servers could not keep a copy, because it is too large or came too late")

// withKeptResult returns end with the copy of its result that the queue keeps for steps, if end lacks the result and there
// is such a copy. The dispatcher has the time limit to answer. After an error other than errUnkept, it is unknown whether
// there is a copy.
func (a Attacher) withKeptResult(ctx context.Context, end End, limit time.Duration) (End, error) {
	if !end.NoResult || end.Run.State != journal.RunOK || end.Run.Call {
		return end, nil
	}
	q := a.queueClient()
	asking, stop := lag.WithTimeout(ctx, limit)
	defer stop()
	found, err := q.Try(asking, queue.FindResult{Run: end.Run.ID})
	if slices.Contains(found.Needs, queue.ResultRefused) {
		return end, errUnkept
	}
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

// mayGetCopy reports whether the queue may yet get the result of the run of record: from its node, or from the notes that
// this has left.
func (r AfterReader) mayGetCopy(ctx context.Context, record *journal.RunRecord) bool {
	var d Details
	if json.Unmarshal(record.Details, &d) != nil || !d.MayHaveCopy {
		return false
	}
	ctx, stop := context.WithTimeout(ctx, copyPause)
	defer stop()
	hasRun, err := HasRun.Call(ctx, r.Client.Node.Service(record.Run.Node, Service), record.Run.ID)
	return hasRun || err != nil
}
