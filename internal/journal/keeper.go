package journal

import (
	"bytes"
	"slices"
	"sort"
	"sync"

	"github.com/tandem-actors/tandem/identity"
)

// A RunKeeper holds the runs of a node. Its methods must not block.
type RunKeeper interface {
	// Runs returns a copy of all runs.
	Runs() []Run
	// RunsWith returns a copy of those that have these ids.
	RunsWith([]identity.UUID) []Run
	// Output returns the last size bytes of the output of a run, for people.
	Output(id identity.UUID, size int) []byte
	// TakeCancels cancels runs, and does not wait for their end. It may get the same cancel several times.
	TakeCancels([]KeptCancel)
	// TakesQueued reports whether the node takes runs from the queue of the registrars.
	TakesQueued() bool
}

// KeepRuns makes the node report the runs of k to registrars.
func (n *Node) KeepRuns(k RunKeeper) {
	n.mu.Lock()
	n.runs = k
	n.mu.Unlock()
	n.takes.Store(k.TakesQueued())
	n.greeting.Store(true)
	n.outbox.Wake()
}

// maxOutput is how many bytes of a run's output a registrar gets.
const maxOutput = 32 << 10

// answerRuns fills b with the runs, or the output of one run, that q asks for.
func (n *Node) answerRuns(q *question, b *batch) {
	n.mu.Lock()
	k := n.runs
	n.mu.Unlock()
	b.Takes = n.takes.Load()
	if k == nil {
		return
	}
	if q.Runs == nil {
		b.Output = k.Output(q.Output, min(maxOutput, q.room/2))
		return
	}
	b.Runs = new(q.Runs.Page(n.runsFor(k, q)))
	for i := range b.Runs.Runs {
		b.Runs.Runs[i].Reason = clip(b.Runs.Runs[i].Reason)
	}
}

// runsFor returns the runs of k that may answer q.
func (n *Node) runsFor(k RunKeeper, q *question) (found []Run) {
	ids := q.IDs
	if whole := new(identity.UUID); len(ids) == 0 && whole.UnmarshalText([]byte(q.Runs.ID)) == nil {
		ids = []identity.UUID{*whole}
	}
	switch {
	case len(ids) > 0:
		found = k.RunsWith(ids)
	case *q.Runs == RunQuery{Before: q.Runs.Before, Limit: MaxPage}:
		return n.listing.page(k, q.Runs.Before)
	default:
		found = k.Runs()
	}
	// The keeper may have forgotten a run whose end no registrar has yet. The node must not deny such a run.
	for _, id := range ids {
		if l := n.outbox.Get(id); l != nil && !slices.ContainsFunc(found, func(r Run) bool { return r.ID == id }) {
			if record, ok := l.Value.(*RunRecord); ok && record.Run.IsOver() {
				r := record.Run
				r.Summary, r.Kept = "", false
				found = append(found, r)
			}
		}
	}
	return found
}

// A listing has the ids of all runs while registrars fetch them page by page, so that a page does not cost as much as
// the whole list. Runs that arrive later are reported anyway. The zero value is ready for use.
type listing struct {
	mu  sync.Mutex      // Guards ids.
	ids []identity.UUID // Sorted. It is nil after the last page.
}

// page returns the newest runs of k that are older than before, one more than fit into a page. If before is zero, a
// new list begins.
func (l *listing) page(k RunKeeper, before identity.UUID) (found []Run) {
	l.mu.Lock()
	defer l.mu.Unlock()
	isFirst := before == identity.UUID{}
	if isFirst || l.ids == nil {
		l.ids = nil
		for _, r := range k.Runs() {
			l.ids = append(l.ids, r.ID)
		}
		slices.SortFunc(l.ids, func(a, b identity.UUID) int { return bytes.Compare(a[:], b[:]) })
	}
	end := sort.Search(len(l.ids), func(i int) bool { return !isFirst && !isOlder(l.ids[i], before) })
	for end > 0 && len(found) <= MaxPage {
		start := max(0, end-MaxPage-1)
		found, end = append(found, k.RunsWith(l.ids[start:end])...), start
	}
	if len(found) <= MaxPage {
		l.ids = nil
	}
	return found
}
