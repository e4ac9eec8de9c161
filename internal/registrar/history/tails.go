package history

import (
	"context"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/fairbox"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

const (
	// Limit (history): Output of running runs that a registrar saves: about {bytes} a second, while up to
	// {maxTailBytes bytes} wait. Nodes take turns and send less often, so their saved output is older.
	tailBytesPerSecond = 1 << 20
	maxTailBytes       = 4 << 20
	tailPause          = 100 * time.Millisecond      // The least time between two writes.
	tailReports        = 256                         // The most reports in one write.
	maxTail            = 3 * journal.MaxRecordOutput // No node makes a larger one.
)

// A tailStore keeps the latest output of open runs (H7). Each [runs.Tail] is a note beside its run, because the record
// of a run changes only with its state. Like the record of an attempt, that note ages and counts against its owner.
type tailStore struct {
	entries Store
	waiting *fairbox.Box[*tailReport] // A node repeats the tails that are dropped here.
}

// A tailReport is a report on its way to the store.
type tailReport struct {
	runs.TailReport
	node    identity.NodeID
	size    int
	confirm func()
}

func newTailStore(entries Store) *tailStore {
	return &tailStore{entries, fairbox.New[*tailReport](maxTailBytes)}
}

// AddTails takes an encoded [runs.TailReport] of node, and calls confirm once that is stored. It does not block, and
// ignores an invalid report.
func (s *tailStore) AddTails(node identity.NodeID, data []byte, confirm func()) {
	r := &tailReport{node: node, confirm: confirm}
	if queue.Unmarshal(data, &r.TailReport) != nil || len(r.Tails) == 0 {
		return
	}
	for _, t := range r.Tails {
		if t.Size() > maxTail || r.entryFor(&t).IsCall() {
			return
		}
		r.size += t.Size()
	}
	s.waiting.Add(node.UUID.String(), r, r.size)
}

// entryFor returns the entry for t, without its data.
func (r *tailReport) entryFor(t *runs.Tail) *store.Entry {
	return &store.Entry{Note: &store.Note{ID: t.ID(r.node), Kind: store.NoteAttempt, Revision: r.Revision, Owner: t.By}, Released: t.IsOver}
}

// writeTails stores the waiting reports at a bounded rate, until ctx is done.
func (s *tailStore) writeTails(ctx context.Context) {
	for ctx.Err() == nil {
		reports := s.waiting.Take(tailReports, roundBytes)
		if len(reports) == 0 {
			select {
			case <-s.waiting.Woken():
			case <-ctx.Done():
			}
			continue
		}
		// A failed write stays in the buffer of the store. Further tails would take the room of runs there.
		for s.storeTails(ctx, reports) != nil {
			if sleep.For(ctx, watchEvery) != nil {
				return
			}
		}
		s.waiting.Done(0)
		size := 0
		for _, r := range reports {
			size += r.size
			r.confirm()
		}
		_ = sleep.For(ctx, max(tailPause, time.Duration(size)*time.Second/tailBytesPerSecond)) // The loop notices the end.
	}
}

// storeTails writes the tails of open runs, and removes those that a final record has replaced. The node's word is not
// enough for that: the queue ignores the end of an attempt that it has given up and retried.
func (s *tailStore) storeTails(ctx context.Context, reports []*tailReport) error {
	var writes, removals []*store.Entry
	var ends []identity.UUID // For each removal, the two ids under which its final record may be.
	for _, r := range reports {
		for _, t := range r.Tails {
			e := r.entryFor(&t)
			if t.IsOver {
				removals, ends = append(removals, e), append(ends, t.Run, queue.AttemptID(t.Run, t.Attempt))
				continue
			}
			e.Note.Data = store.Marshal(t)
			writes = append(writes, e)
		}
	}
	if len(removals) > 0 {
		found, err := s.entries.Get(ctx, ends, false /* no bodies */)
		if err != nil {
			return err
		}
		for i, e := range removals {
			if replacesTail(found[2*i], e.ID()) || replacesTail(found[2*i+1], e.ID()) {
				writes = append(writes, e)
			}
		}
	}
	return s.entries.Write(ctx, writes)
}

// replacesTail reports whether e, which may be nil, has the final record of the attempt whose tail has that id.
func replacesTail(e *store.Entry, id identity.UUID) bool {
	if e == nil {
		return false
	}
	record := e.Record
	if e.IsNote(store.NoteAttempt) && store.Unmarshal(e.Note.Data, &record) != nil {
		return false
	}
	isFinal := record != nil && !record.Partial && record.Run.IsOver()
	return isFinal && tailID(&record.Run) == id
}

func tailID(run *journal.Run) identity.UUID {
	t := runs.TailOf(run)
	return t.ID(run.Node)
}

// addTail adds the saved output to record, if its node is silent or was lost before it sent the final record.
func (s *tailStore) addTail(ctx context.Context, record *journal.RunRecord) error {
	run := &record.Run
	needsTail := run.IsSilent() || record.Partial && runs.MayLackEnd(run)
	if !needsTail {
		return nil
	}
	// A failed read may still return an outdated tail, which is better than none.
	found, err := s.entries.Get(ctx, []identity.UUID{tailID(run)}, true /* with bodies */)
	if len(found) == 0 || found[0] == nil || !found[0].IsNote(store.NoteAttempt) {
		return err
	}
	var t runs.Tail
	if err := store.Unmarshal(found[0].Note.Data, &t); err != nil {
		return err
	}
	t.AddTo(record)
	return nil
}
