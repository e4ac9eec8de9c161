package dispatch

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/journal"
)

// keepSpare is how long after its upload a result may stay without an open step, so that a failed step can be retried by
// hand. Such results go sooner if all results take more than an eighth of their room.
const keepSpare = 24 * time.Hour

// A keptResult is the copy of a large result. It is stored as a note, which names its parts.
type keptResult struct {
	Copy queue.ResultCopy `cbor:"1,keyasint"`
	Run  journal.Run      `cbor:"2,keyasint"` // Only what tells which steps wait for it.

	note *store.Note
}

// cost does not trust the size that a node has named.
func (k *keptResult) cost() int64 { return int64(len(k.Copy.Parts)) * queue.MaxPart }

// A resultTable keeps the results that are too large for their records, for as long as a step may read them (Q37).
type resultTable struct {
	round *round
	parts *partTable
	waits *waitTable

	byRun map[identity.UUID]*keptResult
	bytes int64 // The sum of their costs.
}

func newResultTable(rd *round, parts *partTable, waits *waitTable) *resultTable {
	return &resultTable{round: rd, parts: parts, waits: waits, byRun: make(map[identity.UUID]*keptResult)}
}

// adopt loads a stored result. A damaged one is ignored, so its parts expire.
func (rt *resultTable) adopt(n *store.Note) {
	k := &keptResult{note: n}
	if queue.Unmarshal(n.Data, k) != nil {
		return
	}
	rt.remove(k.Run.ID)
	rt.byRun[k.Run.ID] = k
	rt.bytes += k.cost()
}

func (rt *resultTable) remove(run identity.UUID) {
	if k := rt.byRun[run]; k != nil {
		rt.round.deleteNote(k.note)
		rt.parts.release(k.Copy.Parts)
		rt.bytes -= k.cost()
		delete(rt.byRun, run)
	}
}

// find returns the copy of the result of run, or nil.
func (rt *resultTable) find(run identity.UUID) *queue.ResultCopy {
	if k := rt.byRun[run]; k != nil {
		return &k.Copy
	}
	return nil
}

// allParts returns the parts of all results.
func (rt *resultTable) allParts() (parts []identity.UUID) {
	for _, k := range rt.byRun {
		parts = append(parts, k.Copy.Parts...)
	}
	return parts
}

// resultRoom returns how many bytes all results may take: half of the room of the queue, as far as runs leave that free.
func (s *queueState) resultRoom() int64 {
	room, _ := s.cfg.Room()
	return min(room/2, room-s.bytes()+s.results.bytes)
}

// offer answers o, and keeps the uploaded results for which steps wait. All results may take room bytes.
func (rt *resultTable) offer(ctx context.Context, o *queue.OfferResults, room int64) ([]queue.ResultNeed, error) {
	rt.parts.releaseLoose(o.Abandoned...)
	runs, err := rt.readOffered(ctx, o.Copies)
	if err != nil {
		return nil, err
	}
	isAwaited, err := rt.findAwaited(ctx, slices.Collect(maps.Values(runs)))
	if err != nil {
		return nil, err
	}
	needs := make([]queue.ResultNeed, len(o.Copies))
	hasExpired := false
	for i, c := range o.Copies {
		if isAwaited[c.Run] {
			needs[i] = rt.take(c, runs[c.Run], room)
		}
		if needs[i] == queue.ResultTooLarge && !hasExpired {
			hasExpired = true
			if err := rt.expire(ctx, 0); err != nil {
				return nil, err
			}
			needs[i] = rt.take(c, runs[c.Run], room)
		}
		rt.parts.releaseLoose(c.Parts...)
	}
	return needs, nil
}

// readOffered returns the runs of copies, except for those that another node has or has had.
func (rt *resultTable) readOffered(ctx context.Context, copies []queue.ResultCopy) (map[identity.UUID]*journal.Run, error) {
	runs := make(map[identity.UUID]*journal.Run)
	if len(rt.waits.steps) == 0 || len(copies) == 0 {
		return runs, nil
	}
	ids := make([]identity.UUID, len(copies))
	for i := range copies {
		ids[i] = copies[i].Run
	}
	found, err := rt.round.store.Get(ctx, ids, false /* no bodies */)
	for i, e := range found {
		if e != nil && e.Record != nil && e.Record.Run.Node.UUID == copies[i].Node {
			r := &e.Record.Run
			runs[r.ID] = &journal.Run{ID: r.ID, By: r.By, Batch: r.Batch, Ancestors: r.Ancestors, Unique: r.Unique}
		}
	}
	return runs, err
}

// take keeps c, the result of the awaited run r, if it fits and is uploaded.
func (rt *resultTable) take(c queue.ResultCopy, r *journal.Run, room int64) queue.ResultNeed {
	k := &keptResult{Copy: c, Run: *r}
	// The copy of another node is that of an attempt which was declared lost.
	if old := rt.find(c.Run); old != nil && old.Node == c.Node {
		return queue.ResultKept
	}
	// The last part counts as a whole one. Without that margin, an upload could be wanted and refused for ever.
	if c.Size > queue.MaxKeptResult || rt.bytes+max(int64(c.Size)+queue.MaxPart, k.cost()) > room {
		return queue.ResultTooLarge
	}
	if len(c.Parts) == 0 || !rt.parts.areLoose(c.Parts) {
		return queue.ResultWanted
	}
	rt.parts.attach(c.Parts)
	rt.adopt(rt.round.writeNote(nil, store.NoteResult, queue.Marshal(k)))
	return queue.ResultKept
}

// expire removes the results for which no step waits, the oldest first, while they are old or all take more than spare bytes.
func (rt *resultTable) expire(ctx context.Context, spare int64) error {
	all := slices.SortedFunc(maps.Values(rt.byRun), func(a, b *keptResult) int { return a.note.Changed.Compare(b.note.Changed) })
	runs := make([]*journal.Run, len(all))
	for i, k := range all {
		runs[i] = &k.Run
	}
	isAwaited, err := rt.findAwaited(ctx, runs)
	if err != nil {
		return err
	}
	for _, k := range all {
		isOld := rt.round.now.Sub(k.note.Changed) > keepSpare
		if !isAwaited[k.Run.ID] && (isOld || rt.bytes > spare) {
			rt.remove(k.Run.ID)
		}
	}
	return nil
}

// findAwaited returns those of runs whose results an open step may read, even if that has begun or waits for a retry. In
// doubt, a run counts as awaited.
func (rt *resultTable) findAwaited(ctx context.Context, runs []*journal.Run) (map[identity.UUID]bool, error) {
	isAwaited := make(map[identity.UUID]bool)
	if len(runs) == 0 {
		return isAwaited, nil
	}
	readBy := make(map[step][]identity.UUID) // The runs that such a step reads.
	for _, r := range runs {
		for _, after := range append(r.Ancestors.IDs(), r.ID, r.Batch) {
			reader := step{after, spread.OwnerOf(r.By)}
			readBy[reader] = append(readBy[reader], r.ID)
		}
	}
	note := func(reader step) {
		for _, id := range readBy[reader] {
			isAwaited[id] = true
		}
		delete(readBy, reader)
	}
	hasSteps := make(map[string]bool) // By owner.
	lists := make(map[target]bool)
	for _, s := range rt.waits.steps {
		hasSteps[s.owner] = true
		note(s)
		if runopt.IsList(s.after) {
			lists[target{ofList, s.after, s.owner}] = true
		}
	}
	hasUnreadList := make(map[string]bool) // By owner.
	reads := 0
	for t := range lists {
		if rt.waits.lists.all[t] == nil {
			if reads++; reads > roundLists { // More would hold up the round.
				hasUnreadList[t.owner] = true
				continue
			}
		}
		members, err := rt.waits.membersOf(ctx, t)
		if err != nil {
			return nil, err
		}
		for _, id := range members {
			note(step{id, t.owner})
		}
	}
	for _, r := range runs {
		owner := spread.OwnerOf(r.By)
		mayBeShared := r.Unique != "" && hasSteps[owner] // A run does not tell which trees and batches share it.
		if mayBeShared || hasUnreadList[owner] {
			isAwaited[r.ID] = true
		}
	}
	return isAwaited, nil
}
