package dashboard

import (
	"cmp"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

const (
	// The time that is left follows from this many of the latest ends, and needs at least minEnds.
	recentEnds = 200
	minEnds    = 3
)

// A batchStats reads the ended runs of a batch, and collects their times.
type batchStats struct {
	history    History
	spans      []span
	wasRetried map[identity.UUID]bool
}

// read passes the newest n runs that match q and one of the states to yield, in pages. Failed runs that were retried no
// longer count as failures. They are skipped, so each page is enlarged by their number.
func (s *batchStats) read(q journal.RunQuery, n int, states string, yield func([]journal.Run) bool) {
	// Private includes the summaries of arguments. Responses are filtered for their user before they are sent.
	q.States, q.Private = states, true
	for n > 0 {
		q.Limit = min(n+len(s.wasRetried), scanPage)
		page := s.history.Scan(q)
		if len(page.Runs) == 0 {
			return
		}
		q.Before = page.Runs[len(page.Runs)-1].ID
		counted := slices.DeleteFunc(page.Runs, func(r journal.Run) bool { return s.wasRetried[r.ID] })
		counted = counted[:min(len(counted), n)]
		n -= len(counted)
		for _, run := range counted {
			// The spans serve to estimate the remaining time. Canceled runs were cut short, and would distort that.
			if run.State != journal.RunCanceled && !run.Begun.IsZero() && !run.Ended.IsZero() {
				s.spans = append(s.spans, span{run.Begun.UnixMilli(), run.Ended.UnixMilli()})
			}
		}
		if !yield(counted) || !page.More {
			return
		}
	}
}

// A span is when a run has begun and ended, in milliseconds.
type span struct{ begun, ended int64 }

// timeLeft estimates how long open runs will take, from the rate at which the latest of done have ended. It returns
// zero if that is unknown. It reorders done.
func timeLeft(done []span, open int, now time.Time) time.Duration {
	if len(done) < minEnds || open <= 0 {
		return 0
	}
	slices.SortFunc(done, func(a, b span) int { return cmp.Compare(b.ended, a.ended) })
	// The rate is measured over a window with the last recentEnds runs. It opens when the run before them ended or,
	// without such a run, when the first run started.
	from := slices.MinFunc(done, func(a, b span) int { return cmp.Compare(a.begun, b.begun) }).begun
	if len(done) > recentEnds {
		done, from = done[:recentEnds], done[recentEnds].ended
	}
	// The window closes with the last end. If the batch has since been idle for longer than the window, the excess is
	// added, so that the estimate grows during a stall. All times are in milliseconds.
	to := done[0].ended
	to = max(to, now.UnixMilli()-(to-from))
	seconds := float64(to-from) / 1000 / float64(len(done)) * float64(open)
	// The lower bound avoids zero, which means unknown, and the upper bound avoids an overflow.
	return time.Duration(min(max(seconds, 1), 1e9) * float64(time.Second))
}
