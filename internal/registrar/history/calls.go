package history

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/tree"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Failed calls wait in a box of their own, and one goroutine writes them at a steady pace. So a flood of them takes
// only a small part of what the store can write (C2).

// Limits and intervals of failed calls.
const (
	// Limit (history): Failed calls that a registrar stores: about {} a second, while up to {maxCallBytes bytes} wait. Further
	// ones are dropped, and counted in `tandem_history_calls_dropped_total`.
	callsPerSecond = 200
	maxCallBytes   = 8 << 20
	callsPerRound  = 64
	roundBytes     = 256 << 10
	// publicWait is how long the node of a call may take to say what its pool keeps, unless it is only slow.
	publicWait = 3 * time.Second
	// callWait is how long a read waits for calls that have just arrived.
	callWait = 300 * time.Millisecond
)

// AddCall buffers the record of a failed call for storing. source names the call's owner and function, and sources
// share the buffer fairly. It implements [journal.History]. The id of the stored entry is derived from that of the
// call, which must be a UUIDv7 with a timestamp. Any other call is dropped, because its entry could collide with that
// of a run or of other stored state.
func (h *History) AddCall(source string, r *journal.RunRecord) {
	// The high four bits of byte 6 are the version, and the first six bytes are the timestamp.
	if id := r.Run.ID; id[6]>>4 != 7 || [6]byte(id[:]) == [6]byte{} {
		h.CountDroppedCalls(1)
		return
	}
	h.calls.Add(source, r, r.Size())
}

// CountDroppedCalls implements [journal.History].
func (h *History) CountDroppedCalls(n uint64) { h.droppedByNodes.Add(n) }

// droppedCalls returns how many failed calls this registrar or the nodes have dropped since it has started.
func (h *History) droppedCalls() uint64 { return h.calls.Dropped() + h.droppedByNodes.Load() }

// writeCalls stores failed calls until the history closes. It pauses after each write to stay within callsPerSecond, so
// that a flood of failures cannot crowd out runs. Dropped calls are logged at most once a minute.
func (h *History) writeCalls() {
	var logged uint64 // How many dropped calls the log has.
	// logPause is nil while a warning may be logged.
	var logPause <-chan time.Time
	for h.lifetime.Err() == nil {
		if dropped := h.droppedCalls(); dropped > logged && logPause == nil {
			// Log: Calls fail faster than the history takes them, or it was down. It lacks `count` more of them, whose
			// callers have still got their errors.
			h.log.Warn("failed calls are not kept", slog.Uint64("count", dropped-logged))
			logged, logPause = dropped, time.After(time.Minute)
		}
		records := h.calls.Take(callsPerRound, roundBytes)
		var writePause <-chan time.Time
		woken := h.calls.Woken()
		if len(records) > 0 {
			h.storeCalls(records)
			// None of the records that were taken counts as dropped.
			h.calls.Done(0)
			// With a nil woken, new calls cannot cut the pause short.
			writePause, woken = time.After(time.Duration(len(records))*time.Second/callsPerSecond), nil
		}
		select {
		case <-writePause:
		case <-woken:
		case <-logPause:
			logPause = nil
		case <-h.lifetime.Done():
		}
	}
}

// storeCalls removes private details from the records of failed calls, completes their ancestors, and writes them.
// After an error, it pauses and retries until the history closes.
func (h *History) storeCalls(records []*journal.RunRecord) {
	h.hidePrivate(records)
	for {
		err := h.addAncestors(records)
		if err == nil {
			var entries []*store.Entry
			for _, r := range records {
				entries = append(entries, store.CallEntry(r))
			}
			err = h.entries.Write(h.lifetime, entries)
		}
		if err == nil || sleep.For(h.lifetime, watchEvery) != nil {
			return
		}
	}
}

// hidePrivate removes the details of failed calls, unless the actor's node confirms that they may be stored. A pool may
// be set to keep its jobs' data out of the history. Only its node knows that, so a missing answer counts as a refusal.
// Nodes that are dead or silent are not asked.
func (h *History) hidePrivate(records []*journal.RunRecord) {
	c := h.snapshotOf(everyNode)
	actors := make(map[identity.NodeID][]identity.ActorID)
	for _, r := range records {
		a := actorToAsk(r)
		n, isAlive := c.nodes[a.Node]
		// A node that an incomplete snapshot lacks may still be alive.
		mayBeAlive := isAlive || c.incomplete != nil
		// Unlike a timeout or a loss, the state failed came from the node itself, so the node just answered.
		mayAnswer := !n.isSilent || r.Run.State == journal.RunFailed
		if a.Node != (identity.NodeID{}) && mayBeAlive && mayAnswer {
			actors[a.Node] = append(actors[a.Node], a)
		}
	}
	var isPublic sync.Map
	forEachParallel(slices.Collect(maps.Keys(actors)), func(node identity.NodeID) {
		ctx, stop := h.withAnswerTimeout(h.lifetime, node, publicWait)
		defer stop()
		public, err := h.collector.PublicActors(ctx, node.UUID, actors[node])
		for _, a := range actors[node] {
			if err == nil {
				isPublic.Store(a, slices.Contains(public, a.UUID))
			}
		}
	})
	for _, r := range records {
		// A call of Go code has no arguments, and if it has reached no node, its error is Tandem's own.
		if r.Run.Actor.Node == (identity.NodeID{}) && strings.HasPrefix(r.Run.By, calls.GoPrefix) && r.NoArgs {
			continue
		}
		switch is, hasAnswered := isPublic.Load(actorToAsk(r)); {
		case !hasAnswered:
			runs.HideDetails(r, "its node has not said whether the history may keep the details")
		case is == false:
			runs.HideDetails(r, calls.PrivateReason)
		}
	}
}

// actorToAsk returns the actor of a failed call. Nodes answer with UUIDs, so an actor of which only the name is known
// gets that of the call.
func actorToAsk(r *journal.RunRecord) identity.ActorID {
	a := r.Run.Actor
	a.UUID = cmp.Or(a.UUID, r.Run.ID)
	return a
}

// addAncestors completes the ancestors of each failed call. The node knows them only up to the nearest run, so the rest
// is copied from the stored record of that run. Runs of other owners are ignored, because two owners can choose the
// same id.
func (h *History) addAncestors(records []*journal.RunRecord) error {
	var ids []identity.UUID
	for _, r := range records {
		ids = append(ids, r.Run.Ancestors.IDs()...)
	}
	if len(ids) == 0 {
		return nil
	}
	found, err := h.entries.Get(h.lifetime, ids, false /* no bodies */)
	if err != nil {
		return err
	}
	for _, r := range records {
		// found begins with one entry for each ancestor of r, the parent last. Ancestors that are calls have no run
		// record.
		known := r.Run.Ancestors.IDs()
		for i, e := range slices.Backward(found[:len(known)]) {
			if e != nil && e.Record != nil && spread.OwnerOf(e.Record.Run.By) == spread.OwnerOf(r.Run.By) {
				r.Run.Ancestors = tree.Extend(e.Record.Run.Ancestors.IDs(), known[i:])
				break
			}
		}
		found = found[len(known):]
	}
	return nil
}

// awaitCalls waits briefly for the store to get the calls that have arrived, unless they are many.
func (h *History) awaitCalls() {
	ctx, stop := context.WithTimeout(h.lifetime, callWait)
	defer stop()
	h.calls.Await(ctx, roundBytes)
}

// withCalls returns the failed calls that q selects, merged with the runs from find. The result has the newest q.Limit
// of both. Summaries of arguments are left out unless q may see private data.
func (find runFinder) withCalls(h *History, q journal.RunQuery) (journal.RunList, queue.SortIDs) {
	// If q can match calls at all, those that are still buffered get a moment to reach the store.
	if _, maySelect := store.SearchCalls(&q); maySelect {
		h.awaitCalls()
	}
	failed, more, err := h.entries.Calls(h.lifetime, q)
	// An id means a call if it matches one, or if q asks for exactly the states of failed calls. Scan reads
	// only the store, which saves asking all nodes for a run with that id.
	if q.ID != "" && (len(failed) > 0 || q.States == runs.CallStates) {
		find = scanRuns
	}
	q.Calls = false
	list, sortIDs := find(h, q)
	for _, call := range failed {
		// Stored times are decoded in the local zone, and answers use UTC.
		call.InUTC()
		if !q.Private {
			call.Summary = ""
		}
		list.Runs = append(list.Runs, call)
	}
	slices.SortStableFunc(list.Runs, func(a, b journal.Run) int { return sortIDs.Compare(b.ID, a.ID) })
	list.More = list.More || more || len(list.Runs) > q.Limit
	list.Runs = list.Runs[:min(len(list.Runs), q.Limit)]
	list.Doubt = cmp.Or(list.Doubt, uncertain.Reason(h.uncertainAfter(err)))
	return list, sortIDs
}

// recordOfCall decodes the record of the failed call e, which is stored in e.Note.
func recordOfCall(e *store.Entry) (*journal.RunRecord, error) {
	record := new(journal.RunRecord)
	if err := store.Unmarshal(e.Note.Data, record); err != nil {
		return nil, err
	}
	// Stored times are decoded in the local zone, and answers use UTC.
	record.Run.InUTC()
	return record, nil
}
