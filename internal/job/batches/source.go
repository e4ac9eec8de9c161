package batches

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
)

// A Store has the counts and the sizes of batches. Package history implements it. After an [*uncertain.Error], the
// results of a method are valid, but may lack something.
type Store interface {
	Tallies(q queue.TallyQuery, yield func(*queue.Tally)) (incomplete error)
	Counted(ids []identity.UUID) (found []journal.Run, incomplete error)
	Size(batch identity.UUID, owner string) (size queue.Size, age time.Duration, incomplete error)
	Batches(digits, owner string) (ids []identity.UUID, incomplete error)
}

// A Source answers questions about batches.
type Source struct {
	List  runs.Lister
	Store Store
	// Repeated, unless it is nil, gets each failed run that a count leaves out.
	Repeated func(run identity.UUID)
}

// eachRun calls visit for the runs that q selects, the newest first, until visit returns false. q.Limit is the size of
// the first page. It returns the last page, whose Doubt is set if any page may be incomplete.
func eachRun(ctx context.Context, list runs.Lister, q journal.RunQuery, visit func(*journal.Run) bool) (journal.RunList, error) {
	for doubt := ""; ctx.Err() == nil; {
		page, err := list(ctx, q)
		doubt = cmp.Or(doubt, page.Doubt)
		page.Doubt = doubt
		// ContainsFunc serves as a loop that ends when visit returns false.
		isStopped := slices.ContainsFunc(page.Runs, func(r journal.Run) bool { return !visit(&r) })
		isLast := !page.More || len(page.Runs) == 0
		if err != nil || isStopped || isLast {
			return page, err
		}
		q.Before, q.Limit = page.Runs[len(page.Runs)-1].ID, journal.MaxPage
	}
	return journal.RunList{}, context.Cause(ctx)
}

// onlyStarted narrows q to the runs that nodes work on. A list of them brings the store up to date, and says what it
// may lack.
func onlyStarted(q journal.RunQuery) journal.RunQuery {
	q.States, q.Limit = journal.RunRunning+","+journal.RunUnknown, journal.MaxPage
	return q
}

// A search asks for the batches of the runs that its fields select.
type search struct {
	Label  string `cbor:"1,keyasint,omitempty"`
	By     string `cbor:"2,keyasint,omitempty"`
	Active bool   `cbor:"3,keyasint,omitempty"`
	Limit  int    `cbor:"4,keyasint,omitempty"`
}

// search returns the ids of the batches that have runs matching q, the one with the newest run first. In a search by
// label, the zero id stands for runs outside any batch. The runs that nodes work on are listed first, but only for the
// side effects: such a listing brings their stored states up to date, and says why the store may be incomplete (Doubt).
func (s *Source) search(ctx context.Context, q search) (answer, error) {
	wanted := journal.RunQuery{Label: q.Label, By: q.By, Active: q.Active}
	list, err := s.List(ctx, onlyStarted(wanted))
	sums := make(map[identity.UUID]*queue.Tally)
	// A tally is a stored count of similar runs, and runOf returns the fields that they share.
	incomplete := s.Store.Tallies(queue.TallyQuery{Label: q.Label}, func(t *queue.Tally) {
		if wanted.Selects(runOf(t)) {
			sumOf(sums, t.Batch).Add(t)
		}
	})
	// Tallies come in parts, some of them negative, so a sum may show that no matching run is left.
	maps.DeleteFunc(sums, func(_ identity.UUID, t *queue.Tally) bool { return t.Runs <= 0 })
	// Sort keys begin with the time.
	ids := slices.SortedFunc(maps.Keys(sums), func(a, b identity.UUID) int { return slices.Compare(sums[b].Newest[:], sums[a].Newest[:]) })
	// Callers may ask for one more than MaxList, to see whether a full list is complete.
	n := min(len(ids), max(q.Limit, 0), MaxList+1)
	return answer{IDs: ids[:n], More: n < len(ids), Doubt: cmp.Or(list.Doubt, uncertain.Reason(incomplete))}, err
}

// runOf returns what the runs of t have in common.
func runOf(t *queue.Tally) *journal.Run {
	return &journal.Run{Batch: t.Batch, Label: t.Label, By: t.By, State: t.State}
}

// sumOf returns the tally for key, and adds an empty one if sums has none.
func sumOf[K comparable](sums map[K]*queue.Tally, key K) *queue.Tally {
	if sums[key] == nil {
		sums[key] = new(queue.Tally)
	}
	return sums[key]
}

// A listed is the store of a client that can only list runs. It serves one question.
type listed struct {
	read   func(journal.RunQuery, func(*journal.Run) bool) (journal.RunList, error)
	failed map[identity.UUID]journal.Run
}

// newListed returns a store that computes its answers by paging through list until ctx is done.
func newListed(ctx context.Context, list runs.Lister) listed {
	read := func(q journal.RunQuery, visit func(*journal.Run) bool) (journal.RunList, error) {
		return eachRun(ctx, list, q, visit)
	}
	return listed{read, make(map[identity.UUID]journal.Run)}
}

// Tallies lists the runs that q selects, and yields each as a count of one. It saves the failed runs, which Counted
// must return later. The error says why runs may be missing.
func (l listed) Tallies(q queue.TallyQuery, yield func(*queue.Tally)) (incomplete error) {
	list, err := l.read(journal.RunQuery{Batch: q.Batch, Label: q.Label, Limit: journal.MaxPage}, func(r *journal.Run) bool {
		if hasFailed(r) {
			l.failed[r.ID] = *r
		}
		yield(new(queue.TallyOf(r)))
		return true
	})
	if err != nil {
		return uncertain.Errorf("%w", err)
	}
	return uncertain.Because(list.Doubt)
}

// Counted returns the runs with these ids from the failed runs that Tallies saved. Any other id yields the zero run,
// which is harmless because it matches no selection.
func (l listed) Counted(ids []identity.UUID) (found []journal.Run, incomplete error) {
	for _, id := range ids {
		found = append(found, l.failed[id])
	}
	return found, nil
}

// Size returns none, because lists of runs do not have the size of a batch.
func (listed) Size(identity.UUID, string) (queue.Size, time.Duration, error) {
	return queue.Size{}, 0, nil
}

// Batches always fails, because lists of runs cannot find a batch by its last digits.
func (listed) Batches(_, _ string) ([]identity.UUID, error) { return nil, ErrNoDigits }
