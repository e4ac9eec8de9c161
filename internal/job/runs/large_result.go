package runs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

const (
	// Limit (runs): Wait of a step for a large result that its node could not store before it stopped: {}. Reading
	// `job.after` then fails.
	awaitCopy = 2 * time.Minute
	copyPause = time.Second // Between two looks for that result.
)

// hasLargeResult reports whether the result of the run of record is stored beside it.
func hasLargeResult(record *journal.RunRecord) bool {
	var d Details
	return json.Unmarshal(record.Details, &d) == nil && d.MayHaveCopy
}

// withLargeResult returns end with the result that the history keeps beside the record, if end lacks it. After an error, it
// is unknown whether there is one.
func (a Attacher) withLargeResult(ctx context.Context, end End) (End, error) {
	if !end.NoResult || end.Run.State != journal.RunOK || end.Run.Call {
		return end, nil
	}
	record, err := a.Client().Record(ctx, end.Run)
	if err != nil || !hasLargeResult(&record) {
		return end, err
	}
	result, err := a.queueClient().ReadContent(ctx, &end.Run, queue.OfResult, func(size int) error { return a.reserve(ctx, size) })
	if errors.Is(err, queue.ErrNoContent) {
		return end, nil
	}
	if err != nil {
		return end, fmt.Errorf("read the result of run %v: %w", end.Run.ID, err)
	}
	end.Result, end.NoResult = result, false
	end.Run.Kept = true
	return end, nil
}

// mayGetCopy reports whether the history may yet get the result of the run of record: from its node, or from the notes that
// this has left.
func (r AfterReader) mayGetCopy(ctx context.Context, record *journal.RunRecord) bool {
	if !hasLargeResult(record) {
		return false
	}
	ctx, stop := context.WithTimeout(ctx, copyPause)
	defer stop()
	hasRun, err := HasRun.Call(ctx, r.Client.Node.Internal(door.Key{}).Service(record.Run.Node, Service), record.Run.ID)
	return hasRun || err != nil
}
