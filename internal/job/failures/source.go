package failures

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/schedules"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
)

// A Store is the history of a registrar. After an error, the results of a method are valid, but may lack something.
type Store interface {
	Scan(q journal.RunQuery) journal.RunList
	ScanCalls(q journal.RunQuery) journal.RunList
	Records(ids []identity.UUID) (found map[identity.UUID]*journal.RunRecord, incomplete error)
	Tallies(q queue.TallyQuery, yield func(*queue.Tally)) (incomplete error)
}

// A sortedStore is a [Store] whose runs may have sort ids.
type sortedStore interface {
	ScanSorted(q journal.RunQuery) (journal.RunList, queue.SortIDs)
}

// A Source finds failures in a store. It is safe for concurrent use.
type Source struct {
	Store Store
	// Schedules lists the failing schedules of an owner, or of all for "". If nil, there are none.
	Schedules func(ctx context.Context, owner string) ([]queue.ScheduleState, error)

	mu     sync.Mutex         // Guards causes.
	causes map[causeKey]Cause // At most maxCached. A new one then replaces a random one.
}

// NewSource returns a source that asks q for the schedules. q may be nil.
func NewSource(s Store, q *queue.Client) *Source {
	if q == nil {
		return &Source{Store: s}
	}
	return &Source{Store: s, Schedules: func(ctx context.Context, owner string) ([]queue.ScheduleState, error) {
		query := schedules.Query{Owner: owner, Only: queue.ScheduleFilter{Failing: true}, Limit: maxSchedules}
		found, next, err := schedules.Client{Queue: q}.List(ctx, query)
		if next != "" {
			err = fmt.Errorf("more than %d keep failing", maxSchedules)
		}
		return found, err
	}}
}

// maxSchedules is how many failing schedules a search reads. Dashboards repeat it every few seconds.
const maxSchedules = 512

const (
	maxCached     = 50_000
	recordsAtOnce = 64
	// Limit (history): Records that one report of failures reads for their causes: {bytes}. It says how many failures it
	// could not group, and the next report continues with these.
	maxRecordBytes = 128 << 20
)

// A causeKey identifies a record. Clients choose ids, and may use one again after its run has expired.
type causeKey struct {
	record identity.UUID
	by     string
	ended  int64
}

func (f *FailedRun) causeKey() causeKey { return causeKey{f.recordID(), f.By, f.Ended.UnixMilli()} }

func (s *Source) cached(f *FailedRun) (Cause, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c, ok := s.causes[f.causeKey()]
	return c, ok
}

func (s *Source) cache(f *FailedRun, c Cause) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.causes == nil {
		s.causes = make(map[causeKey]Cause)
	}
	for k := range s.causes {
		if len(s.causes) < maxCached {
			break
		}
		delete(s.causes, k)
	}
	s.causes[f.causeKey()] = c
}

// A loader adds causes and retries to the runs of one request, and keeps track of what it could not read.
type loader struct {
	*Source
	reader    Reader
	bytesLeft int
	unread    int // Failures whose cause is unknown.
	doubts    []string

	batchesRead map[identity.UUID]bool
	inBatches   map[identity.UUID]identity.UUID // The retries in these batches, by [queue.RetryID].
}

func (s *Source) newLoader(r Reader) *loader {
	return &loader{
		Source: s, reader: r, bytesLeft: maxRecordBytes,
		batchesRead: make(map[identity.UUID]bool), inBatches: make(map[identity.UUID]identity.UUID),
	}
}

// doubt notes why the answer may be incomplete, unless why is empty.
func (l *loader) doubt(why string) {
	if why != "" && !slices.Contains(l.doubts, why) {
		l.doubts = append(l.doubts, why)
	}
}

// withCauses calls visit for each failure in order. It counts those as unread whose record it cannot read, because a
// guess would put them into another group than a retry does.
func (l *loader) withCauses(all []FailedRun, visit func(*FailedRun, Cause)) {
	for some := range slices.Chunk(all, recordsAtOnce) {
		known := make(map[int]Cause)
		var missing []identity.UUID
		for i := range some {
			if f := &some[i]; f.State != journal.RunFailed || !l.reader.reads(f.By) {
				known[i] = Cause{}
			} else if c, ok := l.cached(f); ok {
				known[i] = c
			} else {
				missing = append(missing, f.recordID())
			}
		}
		records, isRead := l.readRecords(missing)
		for i := range some {
			if c, ok := known[i]; ok {
				visit(&some[i], c)
			} else if isRead {
				visit(&some[i], l.causeIn(records, &some[i]))
			} else {
				l.unread++
			}
		}
	}
}

// readRecords reads records while the request has bytes left. A store that fails is not asked again.
func (l *loader) readRecords(ids []identity.UUID) (_ map[identity.UUID]*journal.RunRecord, ok bool) {
	if len(ids) == 0 || l.bytesLeft <= 0 {
		return nil, false
	}
	records, err := l.Store.Records(ids)
	if err != nil {
		l.doubt(err.Error())
		l.bytesLeft = 0
	}
	for _, r := range records {
		l.bytesLeft -= r.Size()
	}
	return records, err == nil
}

func (s *Source) causeIn(records map[identity.UUID]*journal.RunRecord, f *FailedRun) Cause {
	record := records[f.recordID()]
	c := CauseOf(&f.Run, record)
	if record != nil && !record.Partial { // Otherwise the report of its node may still arrive.
		s.cache(f, c)
	}
	return c
}

// Retries maps the ids of those runs that were retried to the ids of the new runs. doubt says why some may be missing.
func (s *Source) Retries(all ...journal.Run) (retries map[identity.UUID]identity.UUID, doubt string) {
	l := s.newLoader(Reader{})
	retries = l.retries(all)
	return retries, strings.Join(l.doubts, "; ")
}

func (l *loader) retries(all []journal.Run) map[identity.UUID]identity.UUID {
	ended := make(map[identity.UUID]*journal.Run)
	for i := range all {
		if run := &all[i]; run.IsOver() && !run.Call {
			ended[queue.RetryID(run.ID, run.By)] = run
		}
	}
	if len(ended) == 0 {
		return nil
	}
	records, err := l.Store.Records(slices.Collect(maps.Keys(ended)))
	l.doubt(uncertain.Reason(err))
	retries := make(map[identity.UUID]identity.UUID)
	for id, run := range ended {
		if records[id] == nil && run.State != journal.RunOK && err == nil {
			l.readBatch(run.Batch)
		}
		if again := cmp.Or(queue.RetryIn(records[id]), l.inBatches[id]); again != (identity.UUID{}) {
			retries[run.ID] = again
		}
	}
	return retries
}

// readBatch finds the retries in a batch. The queue has no record of those that were started directly on a node.
func (l *loader) readBatch(batch identity.UUID) {
	if batch == (identity.UUID{}) || l.batchesRead[batch] {
		return
	}
	if len(l.batchesRead) == pageSize {
		l.doubt("more runs of older batches may have been retried")
		return
	}
	l.batchesRead[batch] = true
	l.doubt(uncertain.Reason(l.Store.Tallies(queue.TallyQuery{Batch: batch}, func(t *queue.Tally) {
		if t.IsRetry() {
			l.inBatches[queue.RetryID(t.Repeats, t.By)] = t.Newest
		}
	})))
}

// ByCause groups unsuccessful runs, such as those of a batch, by their cause alone. others counts the runs of groups
// that are not listed, and unread those whose cause could not be read.
func (s *Source) ByCause(pages iter.Seq[[]journal.Run], r Reader) (groups []*Group, others, unread int) {
	l, g := s.newLoader(r), grouping{reader: r, byCause: true}
	for page := range pages {
		l.withCauses(slices.DeleteFunc(failuresIn(page, nil), func(f FailedRun) bool { return f.isAttempt }), g.add)
	}
	groups, others = g.largest()
	return groups, others, l.unread
}
