package dispatch

import (
	"cmp"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

const (
	keepBulkChange = queue.AnswerTimeout // How long a bulk change that is done waits for its request to be repeated.
	maxChanged     = 2048                // How many ids an answer names.
)

// A bulkChange cancels, ends or releases more runs than fit into one commit, a portion in each round. Runs that it will
// end are usually taken out of the order first, so that none begins meanwhile.
type bulkChange struct {
	ids   []identity.UUID         // Those that are left.
	apply func(*store.Entry) bool // Changes one of them, and reports whether that counts.
	done  func()                  // Is called after the last one. It may be nil.

	isInOrder bool // The order still has its runs, and they are not due.

	// Only the bulk change of a request has the following fields.
	key        any             // The same for a repeat of the request.
	cancel     *queue.Cancel   // It also takes the runs that are added and that this selects. It may be nil.
	count      int             // How many runs it has changed since the last answer.
	changed    []identity.UUID // Some of them.
	answeredAt time.Time       // When it was last answered.
}

// A bulkTable has the bulk changes that are under way, and gives them a share of each round.
type bulkTable struct {
	round *round
	order *order.Machine

	active []*bulkChange
}

func newBulkTable(rd *round, o *order.Machine) *bulkTable {
	return &bulkTable{round: rd, order: o}
}

// start adds change, and returns it.
func (bt *bulkTable) start(change *bulkChange) *bulkChange {
	bt.active = append(bt.active, change)
	return change
}

func (bt *bulkTable) isEmpty() bool { return len(bt.active) == 0 }

// hasWork reports whether any change has runs left.
func (bt *bulkTable) hasWork() bool {
	return slices.ContainsFunc(bt.active, func(change *bulkChange) bool { return len(change.ids) > 0 })
}

// hidesRuns reports whether the order may lack runs that a new term would find waiting. Replaced runs do not count,
// because their group knows of them until done is called.
func (bt *bulkTable) hidesRuns() bool {
	return slices.ContainsFunc(bt.active, func(change *bulkChange) bool {
		return len(change.ids) > 0 && !change.isInOrder && change.done == nil
	})
}

// joinCancel hands the newly queued run e to a bulk cancel that selects it, and reports whether there is one. Otherwise
// a client that keeps adding to a batch would outrun the cancel. A change without a key was already confirmed to its
// client, and takes no more runs.
func (bt *bulkTable) joinCancel(e *store.Entry) bool {
	for _, change := range bt.active {
		if change.cancel != nil && change.key != nil && change.cancel.Selects(&e.Record.Run) {
			// Take the run out of the dispatch order, so that it cannot start before its turn to be canceled.
			bt.order.Remove(orderOf(e))
			change.ids = append(change.ids, e.ID())
			return true
		}
	}
	return false
}

// find returns the change of many runs that a client's request started, or nil. key is what all repeats of the request
// have in common, such as the id of a cancel.
func (bt *bulkTable) find(key any) *bulkChange {
	if i := slices.IndexFunc(bt.active, func(change *bulkChange) bool { return change.key == key }); i >= 0 {
		return bt.active[i]
	}
	return nil
}

// nextRuns returns the runs, at most roundRuns, that unfinished changes such as the cancel of a batch will touch in the
// next commit. The caller reads them from the store first. Changes with few runs left come first, because a huge cancel
// must not hold up the others.
func (bt *bulkTable) nextRuns() (ids []identity.UUID) {
	slices.SortStableFunc(bt.active, func(a, b *bulkChange) int { return cmp.Compare(len(a.ids), len(b.ids)) })
	for _, change := range bt.active {
		ids = append(ids, change.ids[:min(len(change.ids), roundRuns-len(ids))]...)
	}
	return ids
}

// applyNext continues the changes that affect too many runs for one commit, such as the cancel of a batch. It stops
// after roundRuns runs in total, or when the commit is full. bt.round, which prepares that commit, must have read these
// runs from the store. If a client waits for a change (its key is set), the changed ids are kept for the answer, as
// many as it may list.
func (bt *bulkTable) applyNext() {
	room := roundRuns
	for _, change := range bt.active {
		for len(change.ids) > 0 && room > 0 && !bt.round.isFull() {
			// apply reports whether the run counts as changed.
			if e := bt.round.runAt(change.ids[0]); e != nil && change.apply(e) {
				change.count++
				if change.key != nil && len(change.changed) < maxChanged {
					change.changed = append(change.changed, e.ID())
				}
			}
			change.ids = change.ids[1:]
			room--
		}
		if len(change.ids) == 0 && change.done != nil {
			// done may unblock other runs. That is safe before the commit, because none is assigned to a node until the
			// following commit.
			change.done()
		}
	}
}

// ofRequest returns the change of many runs that request, or an earlier copy of it, started, or nil. A cancel is
// identified by its id, and a Release, which lets runs from a backup start, by the runs that it selects. A Tree request
// without a cancel is only a query.
func (bt *bulkTable) ofRequest(request queue.Request) *bulkChange {
	switch r := request.(type) {
	case queue.CancelRuns:
		return bt.find(r.Cancel.ID)
	case *queue.Tree:
		if r.Cancel != nil {
			return bt.find(r.Cancel.ID)
		}
	case queue.Release:
		return bt.find(queue.Selection(r))
	case *queue.Loss:
		return bt.find(*r)
	}
	return nil
}

// reportProgress answers the requests that change too many runs for one commit, such as the cancel of a batch. It tells
// each client how many runs were changed since the last answer, and whether to ask again. It then drops the finished
// changes, except those whose client may still come for the last answer.
func (bt *bulkTable) reportProgress(calls []*call) {
	for _, c := range calls {
		change := bt.ofRequest(c.request)
		if change == nil {
			continue
		}
		c.answer.Count = change.count
		// change.ids has the runs left to do. A cancel also waits for other changes that may have set aside runs that
		// it selects, because these runs could still start after a failover. It may wait for pauses of schedules, too.
		c.answer.More = c.answer.More || len(change.ids) > 0 || bt.awaitsOthers(change)
		change.count = 0
		// The answer also names some of the changed runs.
		c.answer.Ended, change.changed = change.changed, nil
		change.answeredAt = bt.round.now
		if !c.answer.More {
			// This is the last answer. A nil key says that no client waits for the change anymore.
			change.key = nil
		}
	}
	bt.active = slices.DeleteFunc(bt.active, func(change *bulkChange) bool {
		return len(change.ids) == 0 && (change.key == nil || bt.round.now.Sub(change.answeredAt) > keepBulkChange)
	})
}

// awaitsOthers reports whether change is a cancel that must not be confirmed yet, because another unfinished change may
// hold runs that it selects. The cancel missed these runs, because they are out of the dispatch order, but they still
// wait in the store. After a failover, they would start despite the confirmed cancel.
//
// Such runs may be held by a change that no client waits for (its key is nil) and that took them out of the order, or
// by another cancel. Two cancels can overlap unless they name different batches.
func (bt *bulkTable) awaitsOthers(change *bulkChange) bool {
	return change.cancel != nil && slices.ContainsFunc(bt.active, func(other *bulkChange) bool {
		if len(other.ids) == 0 {
			return false
		}
		if other.cancel == nil {
			return other.key == nil && !other.isInOrder
		}
		a, b := change.cancel.Batch, other.cancel.Batch
		return a == b || a == identity.UUID{} || b == identity.UUID{}
	})
}

// extractAndStart starts change, after removing its runs from the dispatch order so that none is assigned meanwhile.
func (bt *bulkTable) extractAndStart(change *bulkChange) {
	slices.SortFunc(change.ids, compareIDs) // The store has neighbors on one page.
	bt.order.RemoveAll(change.ids)
	bt.start(change)
}
