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
	switch r := c.request.(type) {
	case queue.ClaimKey:
		return r.Claim.Key, r.Claim.Owner
	case *queue.Add:
		return r.Record.Key, r.Record.Run.By
	}
	return journal.Hash{}, ""
}

// read loads, for the idempotency keys in calls, their reservations and the runs for which they are reserved. It also
// finds out whether each owner has room for another key. The results of the previous read are discarded, because nodes
// release keys without telling the dispatcher.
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
// returns the answer and queues nothing. A true repeat gets the existing run. A request with Abandoned set asks for no
// new run, and gets an empty answer.
//
// The start is refused if its key is reserved for a run that the store lacks, because a node may be running that run. A
// reservation for this very run is no obstacle if it has not yet allowed any node to start it. The start is also
// refused if its key or id was used for a different request, or if its id names something else, such as a batch.
func (kt *keyTable) findEarlier(a *queue.Add) (_ queue.Answer, isFound bool) {
	if a.Abandoned != (identity.UUID{}) {
		// A node reserved the key and went silent. It may have started the run, so the run is recorded as running
		// there.
		kt.listAbandoned(a)
		return queue.Answer{}, true
	}
	r, holder := &a.Record.Run, kt.holders[a.Record.Key]
	e := kt.round.runAt(r.ID)
	if holder != nil {
		e = kt.round.runAt(holder.Run)
	}
	switch {
	case holder != nil && e == nil && !isReservedFor(holder, r.ID):
		refused := refusal(queue.KeyClaimed, "the key is claimed for run %v, which may have begun", holder.Run)
		refused.Holder = holder
		return refused, true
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

// listAbandoned stores the run of a as running on the node that reserved its idempotency key and then went silent. That
// node may have begun the run, so it must not be queued.
func (kt *keyTable) listAbandoned(a *queue.Add) {
	r, holder := &a.Record.Run, kt.holders[a.Record.Key]
	// a.Abandoned is the id of that node's reservation, and holder.Attempt is the id of the current one.
	if holder == nil || holder.Attempt != a.Abandoned || kt.round.entries[r.ID] != nil {
		return // The node has released the key meanwhile, or has reported the run.
	}
	r.State, r.Node = journal.RunRunning, holder.Node
	// FromEvent is the lowest-ranking source, so any report from the node replaces this entry.
	kt.round.write(&store.Entry{Record: &a.Record, Source: store.FromEvent})
}

// isReservedFor reports whether c holds its key for run, and has not yet allowed any node to begin that run.
func isReservedFor(c *journal.Claim, run identity.UUID) bool {
	return c.Run == run && !c.Started && !c.Keeps
}

// excludes reports whether the claim holder rules out the new claim c of the same key. A run may have several claims,
// but only the one that holds the key may let a node begin it.
func excludes(holder, c *journal.Claim) bool {
	return holder.Run != c.Run || c.Keeps && holder.Attempt != c.Attempt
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

// claim reserves an idempotency key for a run that does not pass through the queue. The zero Answer grants the
// reservation c, called a claim. If the key is held for another run, the answer has the claim that holds it. A further
// claim for the same run is stored, too, because a message that gives up the first may be on its way.
//
// c.Keeps also asks that c's node alone may start the run. Then no other claim may hold the key, even for the same run,
// and the run's id must be free. A claim is stored under its own id, c.Attempt, which therefore must not be the id of
// another kind of entry or of a released claim. Only a new key counts against the owner's quota.
func (kt *keyTable) claim(c *journal.Claim) queue.Answer {
	holder, old := kt.holders[c.Key], kt.round.entries[c.Attempt]
	switch {
	case c.Key == journal.Hash{} || c.Run == identity.UUID{} || c.Attempt == identity.UUID{}:
		return refusal(queue.Invalid, "a claim needs a key, a run and an id")
	case holder != nil && excludes(holder, c):
		return queue.Answer{Holder: holder}
	case c.Keeps && kt.isTaken(c.Run, c.Owner):
		return refuseID(c.Run)
	case old != nil && (old.Claim == nil || old.Released):
		return refusal(queue.Invalid, "a claim needs a new id, and %v has been used", c.Attempt)
	case holder == nil && !kt.admitsKey[c.Owner]:
		return kt.refuseKey()
	case holder == nil:
		kt.holders[c.Key] = c
	}
	kt.round.write(&store.Entry{Claim: c})
	return queue.Answer{}
}

// markKeyTaken records that the new run has taken its key, if it has one. So a repeat in the same round finds it.
func (kt *keyTable) markKeyTaken(r *journal.RunRecord) {
	if r.Key != (journal.Hash{}) {
		kt.holders[r.Key] = &journal.Claim{Key: r.Key, Request: r.Request, Run: r.Run.ID, Started: true}
	}
}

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
	return kt.round.entries[id] != nil || kt.order.HasBatch(id) || kt.ancestry.IsAncestor(id)
}

func refuseID(id identity.UUID) queue.Answer {
	return refusal(queue.IDReused, "the id %v was used for another request or a batch; choose a new one", id)
}
