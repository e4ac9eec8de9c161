package failures

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

const (
	pageSize = 500
	// Limit (history): Failed calls, and failed, successful and other runs that one report of failures reads: {} of each,
	// and {maxGlanced} for the dashboard's overview. The report says what it lacks; an owner or `--until` reaches further.
	maxRead    = 20_000
	maxGlanced = 4000

	scheduleTimeout = 3 * time.Second
)

// A search answers one query.
type search struct {
	*loader
	q        Query
	maxPages int       // Of each kind of work.
	groups   *grouping // It is nil if only the totals are wanted.
	totals   totals
	// uncounted has the failures that the totals lack so far, the newest first. A failure counts only once the successes
	// around it are read, because the rate of failures would be too high otherwise.
	uncounted []end
	newest    identity.UUID // Of all failures.
	sortIDs   queue.SortIDs // Of the runs that were read.
}

func (s *Source) newSearch(q Query, limit int) *search {
	if q.Since.IsZero() {
		q.Since = time.Now().Add(-DefaultSpan)
	}
	return &search{loader: s.newLoader(q.Reader), q: q, maxPages: limit / pageSize, totals: totals{}, sortIDs: queue.SortIDs{}}
}

// scanRuns reads a page of runs, and remembers their sort ids.
func (x *search) scanRuns(q journal.RunQuery) journal.RunList {
	sorted, ok := x.Store.(sortedStore)
	if !ok {
		return x.Store.Scan(q)
	}
	list, sortIDs := sorted.ScanSorted(q)
	maps.Copy(x.sortIDs, sortIDs)
	return list
}

// isOlder reports whether a was requested before b. Both have been read, or are zero.
func (x *search) isOlder(a, b identity.UUID) bool { return x.sortIDs.Compare(a, b) < 0 }

// Report groups the failures that q selects. It fails only if ctx is done.
func (s *Source) Report(ctx context.Context, q Query) (Report, error) {
	x := s.newSearch(q, maxRead)
	x.groups = &grouping{reader: q.Reader, only: q.Group}
	x.countRuns(ctx)
	x.readAttempts(ctx) // After the ended runs, so that one that ends meanwhile does not count twice.
	x.readFailures(ctx, s.Store.ScanCalls, "calls")

	r := Report{Attention: x.attention(ctx), Total: x.groups.total}
	r.Groups, r.Others = x.groups.largest()
	if r.Total > 0 {
		r.Until = identity.Born(x.sortIDs.Key(x.newest)).Add(time.Millisecond).UTC()
	}
	var isCut bool
	if r.Functions, isCut = x.totals.ofGroups(r.Groups); isCut {
		x.doubt(fmt.Sprintf("the totals list only %d machines for each function", maxMachines))
	}
	if x.unread > 0 {
		x.doubt(fmt.Sprintf("%d more failures are in no group yet, because their causes were not read", x.unread))
	}
	r.Doubt = strings.Join(x.doubts, "; ")
	return r, context.Cause(ctx)
}

// Attention returns what needs attention in the work of owner, or in all work for "". It costs less than a report,
// because it reads fewer runs, and neither calls nor causes.
func (s *Source) Attention(ctx context.Context, owner string) (found []Attention, doubt string) {
	x := s.newSearch(Query{Filter: Filter{By: owner}}, maxGlanced)
	x.countRuns(ctx)
	found = x.attention(ctx)
	return found, strings.Join(x.doubts, "; ")
}

// page reads one page of work in the given states, and returns what the query selects of it on all machines. next is the
// cursor of the following page, or zero after the last.
//
// isOld says that all work of the page ended too long ago. Later pages may still have recent ends, because the store is
// ordered by request, and a run may wait for days.
func (x *search) page(scan func(journal.RunQuery) journal.RunList, states string, before identity.UUID) (selected []journal.Run, next identity.UUID, isOld bool) {
	list := scan(journal.RunQuery{By: x.q.By, States: states, Until: x.q.Until, Before: before, Limit: pageSize, Private: true})
	x.doubt(list.Doubt)
	if list.Trimmed && list.Oldest.After(x.q.Since) && x.groups != nil {
		x.doubt("the history no longer has the oldest runs of this time")
	}
	if list.More && len(list.Runs) > 0 {
		next = list.Runs[len(list.Runs)-1].ID
	}
	isOld = true
	for _, run := range list.Runs {
		if run.IsOver() && endOf(&run).Before(x.q.Since) {
			continue
		}
		isOld = false
		if x.q.selects(NameOf(run.Actor.Name, run.Endpoint), run.Schedule) && x.q.Reach.Has(run.Actor.Name) {
			selected = append(selected, run)
		}
	}
	return selected, next, isOld
}

// readFailures reads failed runs or calls. If it stops early, it returns the id of the oldest that it has read.
func (x *search) readFailures(ctx context.Context, scan func(journal.RunQuery) journal.RunList, what string) (oldest identity.UUID) {
	for i := 0; i < x.maxPages && ctx.Err() == nil; i++ {
		page, next, isOld := x.page(scan, runs.CallStates, oldest)
		if isOld && x.groups == nil { // The overview is read often, and lists no failures.
			return identity.UUID{}
		}
		oldest = next
		failed := failuresIn(page, x.retries(page))
		for _, f := range failed {
			if f.Call {
				x.totals.of(newEnd(&f.Run, false)).Calls++
			} else {
				x.uncounted = append(x.uncounted, newEnd(&f.Run, f.isRetried()))
			}
		}
		x.group(failed)
		if oldest == (identity.UUID{}) {
			return oldest
		}
	}
	x.doubt(fmt.Sprintf("failed %s that were requested before %s were not read", what, identity.Born(x.sortIDs.Key(oldest)).UTC().Format(time.RFC3339)))
	return oldest
}

// readAttempts groups the failed attempts of runs that are open or were canceled. A run with many retries can fail for
// days before it ends. It also groups the runs that a drain has ended for good, which only this scan meets. The totals leave
// these out, because they say nothing about a function on a machine.
func (x *search) readAttempts(ctx context.Context) {
	const states = journal.RunQueued + "," + journal.RunRunning + "," + journal.RunUnknown + "," + journal.RunCanceled
	var cursor identity.UUID
	for i := 0; i < x.maxPages && ctx.Err() == nil; i++ {
		page, next, _ := x.page(x.scanRuns, states, cursor)
		drained := slices.DeleteFunc(slices.Clone(page), func(r journal.Run) bool { return !r.Drained })
		x.group(slices.DeleteFunc(failuresIn(page, x.retries(drained)), func(f FailedRun) bool {
			if f.isAttempt {
				return f.Ended.Before(x.q.Since)
			}
			return f.State != journal.RunCanceled || !f.Drained
		}))
		cursor = next
		if cursor == (identity.UUID{}) {
			return
		}
	}
	x.doubt("there are too many open or canceled runs to find all earlier attempts, and all runs that a drain has ended")
}

// group adds those of failed to their groups that are on the machine of the query. It modifies failed.
func (x *search) group(failed []FailedRun) {
	if x.groups == nil {
		return
	}
	failed = slices.DeleteFunc(failed, func(f FailedRun) bool { return !matches(x.q.Machine, f.Actor.Node.Name) })
	if len(failed) > 0 && x.isOlder(x.newest, failed[0].ID) {
		x.newest = failed[0].ID
	}
	x.withCauses(failed, x.groups.add)
}

// countRuns reads the failed runs, and then the successful runs of the same time.
//
// A busy cluster has too many successes to read. So the last quarter of the pages skips to the failures of functions
// about which the totals say too little so far.
func (x *search) countRuns(ctx context.Context) {
	oldest := x.readFailures(ctx, x.scanRuns, "runs")
	var cursor identity.UUID
	hasSkipped := false
	for left := x.maxPages; left > 0 && ctx.Err() == nil; left-- {
		if left <= x.maxPages/4 {
			if i := slices.IndexFunc(x.uncounted, x.lacksEvidence); i >= 0 {
				cursor, x.uncounted = x.uncounted[i].id, x.uncounted[i:]
				hasSkipped = true
			}
		}
		page, next, isOld := x.page(x.scanRuns, journal.RunOK, cursor)
		cursor = next
		if isOld && len(x.uncounted) == 0 { // No failure is left that older successes would be compared with.
			cursor = identity.UUID{}
		}
		x.countSuccesses(slices.DeleteFunc(page, func(r journal.Run) bool { return x.isOlder(r.ID, oldest) }))
		for len(x.uncounted) > 0 && !x.isOlder(x.uncounted[0].id, cursor) {
			x.totals.addFailure(x.uncounted[0])
			x.uncounted = x.uncounted[1:]
		}
		if !x.isOlder(oldest, cursor) {
			break
		}
	}
	// The overview of a busy cluster would always have this doubt. There it matters only if failures went uncounted.
	isWanted := x.groups != nil || len(x.uncounted) > 0
	if hasSkipped || x.isOlder(oldest, cursor) && isWanted {
		x.doubt("there are too many successful runs to read, so the totals of machines and the earlier attempts cover only a part of the time")
	}
}

// lacksEvidence reports whether the open failure e could change what the totals say about its machine.
func (x *search) lacksEvidence(e end) bool {
	m := x.totals[e.name][e.machine]
	return !e.isRetried && (m == nil || m.Ended < minRelapse)
}

func (x *search) countSuccesses(page []journal.Run) {
	for i := range page {
		x.totals.addSuccess(newEnd(&page[i], false))
	}
	attempts := failuresIn(page, nil)
	for i := range attempts {
		x.totals.addFailure(newEnd(&attempts[i].Run, false))
	}
	x.group(attempts)
}

// attention returns the broken machines, and then the schedules that keep failing.
func (x *search) attention(ctx context.Context) []Attention {
	found := slices.DeleteFunc(x.totals.brokenMachines(), func(a Attention) bool { return !matches(x.q.Machine, a.Machine) })
	if x.Schedules != nil && x.q.Machine == "" {
		ctx, stop := context.WithTimeout(ctx, scheduleTimeout)
		defer stop()
		all, err := x.Schedules(ctx, x.q.By)
		if err != nil {
			x.doubt("some schedules were not read: " + err.Error())
		}
		for _, s := range all {
			if name := NameOf(s.Actor, s.Endpoint); s.KeepsFailing() && x.q.selects(name, s.Name) && x.q.Reach.Has(s.Actor) {
				text := fmt.Sprintf("its last %d runs failed", s.Failures)
				found = append(found, Attention{Kind: "schedule", Schedule: s.Name, Owner: s.Owner, Name: name, Text: text})
			}
		}
	}
	if len(found) > maxMachines {
		x.doubt(fmt.Sprintf("%d more machines and schedules need attention", len(found)-maxMachines))
	}
	return found[:min(len(found), maxMachines)]
}
