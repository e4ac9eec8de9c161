package runs

import (
	"context"
	"time"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

const (
	// glanceAtEnd is how long a client waits for a dispatcher that has not answered lately. The run's node may not need one.
	glanceAtEnd = 500 * time.Millisecond
	// Limit (failures): Wait for the end of a queued run at a dispatcher that crashes or hangs, unless the run has worked for
	// two seconds: {}. The client then asks the node of the run.
	pollForEnd = queue.Park + queue.AnswerTimeout
)

// AwaitEnd waits at the dispatcher for the end of the queued run of c.Me with that whole id. It returns the record
// of the end, without the output. After nil, the caller must find the run and use [Attacher.Await], which says what is
// wrong, if anything. That is the way for all that is not a short run with a small result.
func (c Client) AwaitEnd(ctx context.Context, id string) *journal.RunRecord {
	run, isWhole := wholeID(id)
	if !isWhole {
		return nil
	}
	q, await := c.queueClient(), queue.Await{Run: run, ForEnd: true, Owner: c.Me}
	try := func(r *queue.Await, limit time.Duration) queue.Answer {
		limited, stop := context.WithTimeout(ctx, limit)
		defer stop()
		a, _ := q.Try(limited, r) // The other way reports what is wrong.
		return a
	}
	a := queue.Answer{More: true}
	if !q.HasDispatcher() {
		// Silence does not tell a parked request from a lost one, so the first asks for an answer at once.
		glance := await
		glance.Left = queue.Disconnected
		a = try(&glance, glanceAtEnd)
	}
	for a.More {
		a = try(&await, pollForEnd)
	}
	// Only the details of a failure have the rest of a long reason.
	if a.End == nil || a.End.Run.State != journal.RunFailed && len(a.End.Run.Reason) > MaxReason {
		return nil
	}
	a.End.Run.InUTC()
	return a.End
}

// EndOf returns the end that [Client.AwaitEnd] has got.
func EndOf(record *journal.RunRecord) End {
	run, _ := recordedRun(record.Run, *record)
	end := RecordedEnd(run, record)
	end.Result = record.Result
	return end
}
