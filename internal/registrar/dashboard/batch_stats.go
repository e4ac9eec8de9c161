package dashboard

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/viewer"
	"github.com/tandem-actors/tandem/journal"
)

const (
	// maxCauses is how many records are read for the causes of the failures of a batch. An older run is taken to have
	// the type of the last one with the same message. Older programs get a group for each exit status.
	maxCauses = 1000
	// The time that is left follows from this many of the latest ends, and needs at least minEnds.
	recentEnds = 200
	minEnds    = 3
)

// A batchStats collects the failures and the times of the runs of a batch.
type batchStats struct {
	history    History
	user       user
	failures   failures
	spans      []span
	types      map[string]string // The last type of error for each generalized message.
	causesRead int               // How many records have been read.

	wasRetried map[identity.UUID]bool
}

// read adds the newest n runs that match q and one of the states. Failed runs that were retried no longer count as
// failures. They are skipped, so each page is enlarged by their number.
func (s *batchStats) read(q journal.RunQuery, n int, states ...string) {
	// Private includes the summaries of arguments. add hides them from users who may not read them.
	q.States, q.Private = strings.Join(states, ","), true
	for more := true; more && n > 0; {
		q.Limit = min(n+len(s.wasRetried), scanPage)
		page := s.history.Scan(q)
		for _, run := range page.Runs {
			// The next page continues after this run.
			q.Before = run.ID
			if n > 0 && !s.wasRetried[run.ID] {
				s.add(&run)
				n--
			}
		}
		more = page.More && len(page.Runs) > 0
	}
}

// add notes how long run has worked, and its failure if it has not succeeded.
func (s *batchStats) add(run *journal.Run) {
	// The spans serve to estimate the batch's remaining time. Canceled runs were cut short, and would distort that.
	if run.State != journal.RunCanceled && !run.Begun.IsZero() && !run.Ended.IsZero() {
		s.spans = append(s.spans, span{run.Begun.UnixMilli(), run.Ended.UnixMilli()})
	}
	if run.State != journal.RunOK {
		// Show removes the fields that the user may not see. Failures are grouped by pattern, their message with
		// numbers and paths masked. The callback supplies the error type or error line.
		s.failures.add(new(viewer.Show(s.user.Viewer, *run)), func(pattern string) cause { return s.causeOf(run, pattern) })
	}
}

// causeOf returns the error type or error line of a failed run, if the user may read it. pattern is the run's message
// with numbers and paths masked.
//
// Each cause costs a read of the store. After maxCauses reads, programs, which have an exit status, get a placeholder,
// and functions get the type last seen with the same pattern. A new pattern is still read, until maxTracked patterns
// are known.
func (s *batchStats) causeOf(run *journal.Run, pattern string) cause {
	if !hasCause(run, s.user) {
		return cause{}
	}
	if s.causesRead >= maxCauses && run.Exit != nil {
		return cause{Line: "older runs, whose output was not read"}
	}
	kind, isKnown := s.types[pattern]
	if s.causesRead >= maxCauses && (isKnown || len(s.types) >= maxTracked) {
		return cause{Type: kind}
	}
	s.causesRead++
	c := causeOf(s.history, run, s.user)
	s.types[pattern] = c.Type
	return c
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
