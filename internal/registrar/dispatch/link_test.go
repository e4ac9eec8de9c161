package dispatch

import (
	"context"
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// withText makes a run unique.
func withText(text string) option { return func(a *queue.Add) { a.Record.Run.Unique = text } }

// shares returns the request by which a job of root says that it has got the existing run.
func shares(root, run identity.UUID) queue.Request {
	return &queue.Share{Run: run, By: "alice", Callers: journal.Lineage("").With(root)}
}

// linksOf returns the stored links of a tree of alice.
func (w *world) linksOf(root identity.UUID) (runs []identity.UUID) {
	for page := range 1 + store.LinkBuckets {
		runs = append(runs, w.entries[store.LinksID(root, "alice", page)].Links()...)
	}
	return runs
}

func TestLink_Q22IsStoredForEachTreeThatLacksTheRun(t *testing.T) {
	inWorld(t, func(w *world) {
		top, call := w.add(), identity.New()
		byText, byKey := w.add(under(top), withText("u")), w.add(under(top), withKey(1, 1))
		elsewhere, page := w.add(under(top)), w.add(under(top))
		for range 2 {
			w.round(start(under(page, call), withText("u")), start(under(page, call), withKey(1, 1)), shares(page, elsewhere))
		}
		w.add(under(byText), withText("u"))
		for root, want := range map[identity.UUID][]identity.UUID{top: nil, byText: nil, call: {byText, byKey}, page: {byText, byKey, elsewhere}} {
			if got := w.linksOf(root); !slices.Equal(got, want) {
				w.Errorf("the tree of %v shares %v, want %v", root, got, want)
			}
		}
	})
}

func TestLink_fillsNoPageBeyondItsCapacity(t *testing.T) {
	inWorld(t, func(w *world) {
		root := w.add()
		var requests []queue.Request
		for n := 0; len(requests) <= store.FirstLinks+store.BucketLinks; n++ {
			if id := (identity.UUID{1, byte(n >> 8), byte(n)}); store.LinkBucket(id) == 1 {
				requests = append(requests, shares(root, id))
			}
		}
		w.round(requests...)
		if got := len(w.linksOf(root)); got != len(requests)-1 {
			w.Errorf("the first page and one bucket have %d links, want %d", got, len(requests)-1)
		}
	})
}

// A termWithoutPage cannot read one page of links.
type termWithoutPage struct {
	LeaderTerm
	page identity.UUID
}

func (t termWithoutPage) Get(ctx context.Context, ids []identity.UUID, whole bool) ([]*store.Entry, error) {
	if slices.Contains(ids, t.page) {
		return nil, context.DeadlineExceeded
	}
	return t.LeaderTerm.Get(ctx, ids, whole)
}

func TestLink_Q22ThatCannotBeStoredLeavesTheStartUnanswered(t *testing.T) {
	inWorld(t, func(w *world) {
		root := w.add()
		w.add(withText("u"))
		w.queueState.round.store = termWithoutPage{w.queueState.round.store, store.LinksID(root, "alice", 0)}
		if got := w.ask(start(under(root), withText("u"))); got != nil {
			w.Errorf("the start gets %+v", got)
		}
	})
}

func TestLink_Q22OfABatchLeavesOutItsOwnRunsAndTheAskingJob(t *testing.T) {
	inWorld(t, func(w *world) {
		batch := identity.New()
		sizeID := queue.SizeID(batch, "alice")
		w.ask(&queue.Size{Batch: batch, Owner: "alice", Jobs: 3})
		job, outside := w.add(withText("job")), w.add(withText("outside"))
		revision := w.entries[sizeID].Note.Revision
		for _, text := range []string{"job", "own", "own", "outside"} {
			w.add(withText(text), inBatch(batch), under(job))
		}
		if got := w.linksOf(sizeID); !slices.Equal(got, []identity.UUID{outside}) {
			w.Errorf("the batch shares %v, want %v", got, outside)
		}
		if w.entries[sizeID].Note.Revision == revision {
			w.Error("the size does not show that its client is still adding")
		}
	})
}

func TestLink_Q22OfABatchIsStoredForAKeyThatAGatewayHasAnswered(t *testing.T) {
	inWorld(t, func(w *world) {
		run, batch := w.add(), identity.New()
		w.ask(&queue.Share{Run: run, By: "alice", Batch: batch})
		if got := w.linksOf(queue.SizeID(batch, "alice")); !slices.Equal(got, []identity.UUID{run}) {
			w.Errorf("the batch shares %v, want %v", got, run)
		}
	})
}

func TestLink_Q22OfABatchLeavesOutRunsThatHaveEnded(t *testing.T) {
	inWorld(t, func(w *world) {
		id, batch := identity.New(), identity.New()
		w.ask(cancels(w.add(withID(id))))
		w.add(withID(id), inBatch(batch))
		w.ask(&queue.Share{Run: id, By: "alice", Batch: batch})
		if got := w.linksOf(queue.SizeID(batch, "alice")); len(got) > 0 {
			w.Errorf("the batch shares %v", got)
		}
	})
}
