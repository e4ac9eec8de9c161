package dispatch

import (
	"context"
	"errors"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/tree"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// A keyTable makes sure that an idempotency key or an id starts only one run. It has only the keys of the current
// round.
type keyTable struct {
	cfg      *Config
	round    *round
	order    *order.Machine
	ancestry *tree.Index

	holders   map[journal.Hash]*journal.Claim // The claim of each key that is taken.
	admitsKey map[string]bool                 // Whether each owner has room for a further key.
}

// newKeyTable returns an empty table, which ensures that an idempotency key or an id starts only one run. The table
// uses the store through rd. It consults o and ancestry for the ids that batches and parent jobs already use.
func newKeyTable(cfg *Config, rd *round, o *order.Machine, ancestry *tree.Index) *keyTable {
	return &keyTable{
		cfg: cfg, round: rd, order: o, ancestry: ancestry,
		holders:   make(map[journal.Hash]*journal.Claim),
		admitsKey: make(map[string]bool),
	}
}

// key returns the idempotency key that c asks for, or zero, and its owner.
func (c *call) key() (_ journal.Hash, owner string) {
	if r, ok := c.request.(*queue.Add); ok {
		return r.Record.Key, r.Record.Run.By
	}
	return journal.Hash{}, ""
}

// read loads, for the idempotency keys in calls, their reservations and the runs for which they are reserved. It also
// finds out whether each owner has room for another key. The results of the previous read are  discarded, because keys
// expire.
func (kt *keyTable) read(ctx context.Context, calls []*call) error {
	clear(kt.holders)
	clear(kt.admitsKey)
	var keys []journal.Hash
	for _, c := range calls {
		key, owner := c.key()
		if key == (journal.Hash{}) {
			continue
		}
		keys = append(keys, key)
		if _, isRead := kt.admitsKey[owner]; isRead {
			continue
		}
		err := kt.round.store.AdmitsKey(ctx, owner)
		if err != nil && !errors.Is(err, store.ErrNoRoomForKey) {
			return err
		}
		kt.admitsKey[owner] = err == nil
	}
	if len(keys) == 0 {
		return nil
	}
	holders, err := kt.round.store.Holders(ctx, keys)
	if err != nil {
		return err
	}
	var runs []identity.UUID
	for i, holder := range holders {
		if holder != nil {
			kt.holders[keys[i]] = holder
			runs = append(runs, holder.Run)
		}
	}
	return kt.round.read(ctx, runs)
}

// findEarlier deduplicates a start by its idempotency key, or else by its run id. If isFound is true, the caller
// returns the answer and queues nothing. A true repeat gets the existing run.
//
// The start is refused if its key is reserved for a run that the store lacks, because a node may be running that run. A
// reservation for this very run is no obstacle if it has not yet allowed any node to start it. The start is also
// refused if its key or id was used for a different request, or if its id names something else, such as a batch.
func (kt *keyTable) findEarlier(a *queue.Add) (_ queue.Answer, isFound bool) {
	r, holder := &a.Record.Run, kt.holders[a.Record.Key]
	e := kt.round.runAt(r.ID)
	if holder != nil {
		e = kt.round.runAt(holder.Run)
	}
	switch {
	case holder != nil && e == nil && !isReservedFor(holder, r.ID):
		return refusal(queue.KeyClaimed, "its id is %v", holder.Run), true
	case holder != nil && !isRepeatOf(holder, e, &a.Record):
		return refusal(queue.KeyReused, "the key was used for another request"), true
	case e == nil && (kt.isTaken(r.ID, r.By) || r.ID == r.Batch):
		return refuseID(r.ID), true
	case e == nil:
		return queue.Answer{}, false
	case holder == nil && !isSameStart(e.Record, &a.Record):
		return refuseID(r.ID), true
	}
	return queue.Answer{Run: publicRun(e)}, true
}

// isRepeatOf reports whether r repeats the request that holds its key. e is the run of that, or nil.
func isRepeatOf(holder *journal.Claim, e *store.Entry, r *journal.RunRecord) bool {
	return holder.Request == r.Request || e != nil && isSameRequest(e.Record, r)
}

// isReservedFor reports whether c holds its key for run, and has not yet allowed any node to begin that run.
func isReservedFor(c *journal.Claim, run identity.UUID) bool {
	return c.Run == run && !c.Started && !c.Keeps
}

// isSameStart reports whether two records with one id may come from the same request. Actor and owner must agree. The
// hashes of the requests are compared only if both records have one, because a client need not supply a hash.
func isSameStart(a, b *journal.RunRecord) bool {
	if subqueueOf(&a.Run) != subqueueOf(&b.Run) || a.Run.Actor.Name != b.Run.Actor.Name {
		return false
	}
	var none journal.Hash
	return a.Request == none || b.Request == none || isSameRequest(a, b)
}

func isSameRequest(a, b *journal.RunRecord) bool { return queue.HashesOf(a).Matches(queue.HashesOf(b)) }

// markKeyTaken records that the new run has taken its key, if it has one. So a repeat in the same round finds it.
func (kt *keyTable) markKeyTaken(r *journal.RunRecord) {
	if r.Key != (journal.Hash{}) {
		kt.holders[r.Key] = &journal.Claim{Key: r.Key, Request: r.Request, Run: r.Run.ID, Started: true}
	}
}

// free records that the withdrawn run r has given up its key. So a start in the same round can take it.
func (kt *keyTable) free(r *journal.RunRecord) { delete(kt.holders, r.Key) }

// hasRoomFor reports whether the store can take the key of a new run. A key that is claimed already needs no more room.
func (kt *keyTable) hasRoomFor(r *journal.RunRecord) bool {
	return r.Key == journal.Hash{} || kt.holders[r.Key] != nil || kt.admitsKey[r.Run.By]
}

func (kt *keyTable) refuseKey() queue.Answer {
	return refusal(queue.NoRoomForKey, "registrar %s: %v", kt.cfg.Name, store.ErrNoRoomForKey)
}

// isTaken reports whether id is unavailable for a new run of the caller by. Clients choose ids, and the run must not
// hide a stored entry, an open batch, a job with open descendants, or another owner's failed call with the same id.
func (kt *keyTable) isTaken(id identity.UUID, by string) bool {
	// A failed call is stored under an id derived from its own. IsCall is false for a nil entry.
	if e := kt.round.entries[queue.CallID(id)]; e.IsCall() && spread.OwnerOf(e.Call().By) != spread.OwnerOf(by) {
		return true
	}
	e := kt.round.entries[id]
	isStored := e != nil && !e.IsWithdrawal()
	return isStored || kt.order.HasBatch(id) || kt.ancestry.IsAncestor(id)
}

func refuseID(id identity.UUID) queue.Answer {
	return refusal(queue.IDReused, "the id %v was used for another request or a batch; choose a new one", id)
}
