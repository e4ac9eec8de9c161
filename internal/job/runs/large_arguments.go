package runs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// This file has the arguments that are too large for the record of a run. The history keeps them beside the record if the
// run has not succeeded, so that it can be retried by hand.

// HasLargeArguments reports whether the arguments of the run of record are stored beside it, unless it succeeds.
func HasLargeArguments(record *journal.RunRecord) bool {
	var o options
	return record.NoArgs && json.Unmarshal(record.Options, &o) == nil && o.LargeArgs
}

// KeepsLargeArguments is [HasLargeArguments] for a run that has not succeeded.
func KeepsLargeArguments(record *journal.RunRecord) bool {
	return record.Run.State != journal.RunOK && HasLargeArguments(record)
}

// KeptArguments returns the arguments of s as the history keeps them: without variables and input.
func KeptArguments(s *job.Spec) []byte {
	record := journal.RunRecord{Args: argumentsOf(s)}
	record.HideStdin()
	return record.Args
}

// ArgumentsIn returns the [KeptArguments] of an encoded [StoredRequest], or nil if that is damaged.
func ArgumentsIn(request []byte) []byte {
	r, err := decodeRequest(request)
	if err != nil {
		return nil
	}
	return KeptArguments(&r.Spec)
}

// AddLargeArguments gives record the arguments that the history keeps beside it, if there are any.
func (c Client) AddLargeArguments(ctx context.Context, record *journal.RunRecord) error {
	if !KeepsLargeArguments(record) {
		return nil
	}
	args, err := c.queueClient().ReadContent(ctx, &record.Run, queue.OfArguments, func(int) error { return nil })
	if errors.Is(err, queue.ErrNoContent) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read its arguments: %w", err)
	}
	record.Args, record.NoArgs = args, false
	record.HideStdin() // The options then say whether the run had input.
	return nil
}
