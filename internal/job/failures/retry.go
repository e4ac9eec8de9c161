package failures

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"net/url"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// Limit (history): Runs that one retry of failures takes: about {}. It says so, and the next one continues.
const maxRetried = 100_000

// Retried is the result of [Client.Retry].
type Retried struct {
	batches.Outcome
	Matched int    `json:"matched" doc:"How many failed runs were selected. Calls and earlier attempts never are."`
	Doubt   string `json:"doubt,omitempty" doc:"Why further runs may be left."`
}

// CheckParameters returns an error if the URL query of a retry has a part that would be ignored, because the retry would
// then take more runs than were meant. extra is a further parameter that the route knows.
func CheckParameters(rawQuery, extra string) error {
	known := []string{"by", "pool", "function", "machine", "schedule", "group", "since", "until", extra}
	given, err := url.ParseQuery(rawQuery)
	if err != nil {
		return fmt.Errorf("read the parameters: %w", err)
	}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if !slices.Contains(known, name) {
			return fmt.Errorf("the parameter %.40q is not one of %s", name, strings.Join(known, ", "))
		}
		if len(given[name]) > 1 || given.Get(name) == "" {
			return fmt.Errorf("the parameter %s needs exactly one value", name)
		}
	}
	return nil
}

// Retry queues a new run for each failed run that q selects, unless another run repeats it already. It may be called
// again after an error, and by several callers at once. The entrance must set q.By unless the caller, me, may retry
// the runs of all owners.
//
// All runs are selected before the first is queued, so a retry that fails at once is not retried again.
func (c Client) Retry(ctx context.Context, q Query, me string, r batches.Retry) (result Retried, err error) {
	if err := r.Check(); err != nil {
		return result, err
	}
	var open batches.FailedRuns
	repeated, unwanted := 0, 0
	for cursor := (identity.UUID{}); ; {
		// No index tells drained runs from other canceled ones, of which there may be millions. This reaches at least
		// as far as a report does.
		skipsDrained := unwanted >= maxRead
		if skipsDrained {
			result.Doubt = "there are too many canceled runs to find all that a drain has ended; narrow the search by owner"
		}
		a, err := c.ask(ctx, question{Query: q, OpenBefore: &cursor, SkipsDrained: skipsDrained})
		if err != nil {
			return result, err
		}
		for i := range a.Open {
			open.Add(&a.Open[i])
		}
		repeated, unwanted = repeated+a.Retried, unwanted+a.Unwanted
		result.Matched += a.Retried + len(a.Open)
		if cursor = a.Next; cursor == (identity.UUID{}) {
			break
		}
		if result.Matched-repeated >= maxRetried {
			result.Doubt = "older runs are left; retry again for these"
			break
		}
	}
	result.Outcome, err = batches.ClientOf(c.Node).RetryAll(ctx, open, cmp.Or(q.By, me), r)
	result.Repeated += repeated
	return result, err
}

// openRuns returns one page of the runs for a retry. It refuses if a read is incomplete, because a run that was already
// retried could then be retried again.
func (s *Source) openRuns(q Query, before identity.UUID, skipsDrained bool) (a answer) {
	x := s.newSearch(q, pageSize)
	x.bytesLeft = math.MaxInt // The size of the page is the bound.
	if q.Group == "" {
		x.reader = Reader{} // No cause is needed.
	}
	states := runs.CallStates
	if !skipsDrained {
		states += "," + journal.RunCanceled
	}
	scan := func(q journal.RunQuery) journal.RunList {
		list := s.Store.Scan(q)
		for i := range list.Runs {
			a.Unwanted += count(isUnwanted(&list.Runs[i]))
		}
		return list
	}
	page, next, _ := x.page(scan, states, before)
	page = slices.DeleteFunc(page, func(r journal.Run) bool { return isUnwanted(&r) })
	failed := slices.DeleteFunc(failuresIn(page, x.retries(page)), func(f FailedRun) bool {
		return f.isAttempt || f.isCanceled() || !matches(q.Machine, f.Actor.Node.Name)
	})
	x.withCauses(failed, func(f *FailedRun, c Cause) {
		if k, _ := q.Reader.keyOf(&f.Run, c); !k.isIn(q.Group) {
			return
		}
		if f.isRetried() {
			a.Retried++
			return
		}
		// Only the fields that decide whether and in which order a run is retried are sent.
		a.Open = append(a.Open, journal.Run{
			ID: f.ID, By: f.By, Batch: f.Batch, Group: f.Group, State: f.State, Reason: clipMessage(f.Reason),
			Begun: f.Begun, Ended: f.Ended, NeverBegun: f.NeverBegun, Replaced: f.Replaced, Drained: f.Drained,
		})
	})
	if len(x.doubts) > 0 {
		return answer{Refusal: x.doubts[0]}
	}
	a.Next = next
	return a
}
