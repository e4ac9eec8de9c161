package dispatch

import (
	"context"
	"log/slog"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// A link says that a job in the tree of root has asked for a run outside of that tree, and has got it by its unique
// text, its idempotency key or its id (Q22). The root of a batch that has asked is the id of its size.
type link struct {
	root, run identity.UUID
	owner     string
	isOfBatch bool
}

func (l link) firstPage() identity.UUID { return store.LinksID(l.root, l.owner, 0) }
func (l link) bucket() identity.UUID    { return store.LinksID(l.root, l.owner, store.LinkBucket(l.run)) }

// share records that the request for the new run asked was answered with the existing run found, for example because
// both have the same deduplication key. It links each ancestor of asked to found, so that a wait for that ancestor and
// its descendants includes found. No link is needed from found itself, or from one of its own ancestors.
func (tt *treeTable) share(asked *journal.Run, found identity.UUID) {
	ancestorsOfFound := tt.ancestorsOf(found, asked.By)
	for _, root := range asked.Ancestors.IDs() {
		if root != found && !slices.Contains(ancestorsOfFound, root) {
			tt.links = append(tt.links, link{root: root, run: found, owner: spread.OwnerOf(asked.By)})
		}
	}
}

// shareEarlier records that the start asked has got the run of an earlier start. A repeat is never refused, so this
// also holds in a tree that takes no new runs.
func (tt *treeTable) shareEarlier(asked *journal.Run, found identity.UUID) {
	tt.setAncestors(asked)
	tt.share(asked, found)
}

// shareFound records that a start has got a run without the dispatcher's help.
func (tt *treeTable) shareFound(s *queue.Share) {
	asked := &journal.Run{By: s.By, Ancestors: s.Callers, Batch: s.Batch}
	tt.shareEarlier(asked, s.Run)
	tt.shareWithBatch(asked, &journal.Run{ID: s.Run, State: journal.RunRunning})
}

// shareWithBatch links the batch of the start asked to the existing run found that it has got, if found is open and not in
// that batch. As in a tree, an ancestor of asked is left out, because it may be the one that waits for the batch.
func (tt *treeTable) shareWithBatch(asked, found *journal.Run) {
	if e := tt.round.runAt(found.ID); e != nil { // A gateway may know only an earlier state.
		found = &e.Record.Run
	}
	isOutside := asked.Batch != identity.UUID{} && asked.Batch != found.Batch
	if isOutside && !found.IsOver() && !asked.Ancestors.Has(found.ID) {
		owner := spread.OwnerOf(asked.By)
		tt.links = append(tt.links, link{root: queue.SizeID(asked.Batch, owner), run: found.ID, owner: owner, isOfBatch: true})
	}
}

// storeLinks writes the links that the current requests produced. A link arises when a job gets an existing run in
// place of a new one. It makes a wait for a job and its descendants (a tree) include that run. Links are committed
// before the answers go out, so no job learns of a run before its tree waits for that run.
func (tt *treeTable) storeLinks(ctx context.Context) error {
	var pages []identity.UUID
	for _, l := range tt.links {
		// A tree's links are kept in entries of the store, called pages. A link goes on the first page or, if that is
		// full, on an overflow page (bucket), so both are read.
		pages = append(pages, l.firstPage(), l.bucket())
		if l.isOfBatch {
			pages = append(pages, l.root)
		}
	}
	if err := tt.round.read(ctx, pages); err != nil {
		return err
	}
	for _, l := range tt.links {
		tt.storeLink(l)
		// A new size shows that the client is still adding to its batch, as a new run would.
		if size := tt.round.entries[l.root]; l.isOfBatch && size != nil && size.Note != nil {
			tt.round.writeAging(l.root, l.owner, size.Note.Data)
		}
	}
	tt.links = nil
	return nil
}

// storeLink records that a job was given the existing run l.run in place of a new one, so that a wait for a job and its
// descendants (a tree) includes that run. Each tree has a stored list of such links, without duplicates. The first
// links go on one page, and later ones into buckets chosen by run id. If the bucket is full, the link is dropped;
// readers treat a full bucket as a tree that is too large to follow. A batch does without the dropped links.
func (tt *treeTable) storeLink(l link) {
	page := l.firstPage()
	runs := tt.round.entries[page].Links()
	if len(runs) >= store.FirstLinks && !slices.Contains(runs, l.run) {
		page = l.bucket()
		runs = tt.round.entries[page].Links()
	}
	if slices.Contains(runs, l.run) || len(runs) >= store.BucketLinks {
		return
	}
	if l.isOfBatch && len(runs) == store.BucketLinks-1 {
		// Log: A batch of this `owner` has no room for more [shared runs](chains.md#runs-that-a-batch-shares). A step after
		// it may not wait for all of them, so split the batch.
		tt.logger.Warn("batch shares too many runs", slog.String("owner", l.owner))
	}
	var data []byte
	for _, id := range append(runs, l.run) {
		data = append(data, id[:]...)
	}
	// A page is the concatenated ids, in an entry that the store expires by itself.
	tt.round.writeAging(page, l.owner, data)
}
