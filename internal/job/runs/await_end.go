package runs

import (
	"context"
	"time"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
)

// glanceAtEnd is how long a client waits for a dispatcher that has not answered lately. The run's node may not need one.
const glanceAtEnd = 500 * time.Millisecond

// AwaitEnd waits at the dispatcher for the end of the queued run of c.Me with that whole id. It returns the record
// of the end, without the output. After nil, the caller must find the run and use [Attacher.Await], which says what is
// wrong, if anything. That is the way for all that is not a short run with a small result.
func (c Client) AwaitEnd(ctx context.Context, id string) *journal.RunRecord {
	run, isWhole := wholeID(id)
	if !isWhole {
		return nil
	}
	q, await := c.queueClient(), queue.Await{Run: run, ForEnd: true, Owner: c.Me}
	a := queue.Answer{More: true}
	if !q.HasDispatcher() {
		// Silence does not tell a parked request from a lost one, so the first asks for an answer at once.
		glance := await
		glance.Left = queue.Disconnected
		brief, stop := context.WithTimeout(ctx, glanceAtEnd)
		a, _ = q.Try(brief, &glance)
		stop()
	}
	for a.More {
		a, _ = q.Try(ctx, &await)
	}
	if a.End != nil {
		a.End.Run.InUTC()
	}
	return a.End
}

// EndOf returns the end that [Client.AwaitEnd] has got.
func EndOf(record *journal.RunRecord) End {
	run, _ := recordedRun(record.Run, *record)
	end := RecordedEnd(run, record)
	end.Result = record.Result
	return end
}
