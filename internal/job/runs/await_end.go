package runs

import (
	"context"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// AwaitEnd waits at the dispatcher for the end of the run of c.Me with that id, until ctx is done or quit is closed. It
// returns the record of the end, without the output. After nil, the caller must find the run and use [Attacher.Await], which
// says what is wrong, if anything.
func (c Client) AwaitEnd(ctx context.Context, run identity.UUID, quit <-chan struct{}) *journal.RunRecord {
	end := c.queueClient().AwaitEnd(ctx, run, c.Me, quit)
	// Only the details of a failure have the rest of a long reason.
	if end == nil || end.Run.State != journal.RunFailed && len(end.Run.Reason) > MaxReason {
		return nil
	}
	return new(*end)
}

// EndOf returns the end that [Client.AwaitEnd] has got.
func EndOf(record *journal.RunRecord) End {
	run, _ := recordedRun(record.Run, *record)
	end := RecordedEnd(run, record)
	end.Result = record.Result
	return end
}
