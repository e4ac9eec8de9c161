package dispatch

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

const (
	// keepSpare is how long after its upload a result may stay without an open step, so that a failed step can be retried
	// by hand. Such results go sooner if all results take more than an eighth of their room.
	keepSpare = 24 * time.Hour
	// keepFresh is how long they stay even then, for a reader that has just learned of the copy.
	keepFresh = 2 * time.Minute
	// keepDoubtful is how long a result stays for which a step only may wait.
	keepDoubtful = 7 * keepSpare

	resultsRelease = "0.7.0" // The first that knows the notes of results.
)

// A keptResult is the copy of a large result. It is stored as a note, which names its parts.
type keptResult struct {
	Copy queue.ResultCopy `cbor:"1,keyasint"`
	Run  journal.Run      `cbor:"2,keyasint"` // Only what tells which steps wait for it.

	note *store.Note
}

func costOfCopy(c *queue.ResultCopy) int64 { return int64(c.Size + len(c.Parts)*entryCost) }

// A resultTable keeps the results that are too large for their records, for as long as a step may read them (Q37).
type resultTable struct {
	cfg   *Config
	round *round
	parts *partTable
	waits *waitTable

	byRun   map[identity.UUID]*keptResult
	bytes   int64                  // The sum of their costs.
	loaded  []*store.Note          // Their parts are not checked yet.
	useless []*store.Note          // They wait for their deletion.
	unkept  map[step]identity.UUID // A run whose result such steps read, and that was refused in this term.
}

func newResultTable(cfg *Config, rd *round, parts *partTable, waits *waitTable) *resultTable {
	return &resultTable{
		cfg: cfg, round: rd, parts: parts, waits: waits,
		byRun: make(map[identity.UUID]*keptResult), unkept: make(map[step]identity.UUID),
	}
}

func (rt *resultTable) adopt(n *store.Note) { rt.loaded = append(rt.loaded, n) }

// attachParts keeps the parts of all results from expiring, once the part table has read them. It drops the loaded results
// that lack parts, which a dispatcher of release 0.6.0 removes.
func (rt *resultTable) attachParts() {
	for _, n := range rt.loaded {
		k := &keptResult{note: n}
		isWhole := queue.Unmarshal(n.Data, k) == nil && rt.parts.areLoose(k.Copy.Parts)
		if isWhole && rt.byRun[k.Run.ID] == nil {
			rt.add(k)
		} else {
			rt.useless = append(rt.useless, n)
		}
	}
	rt.loaded = nil
	for _, k := range rt.byRun {
		rt.parts.attach(k.Copy.Parts)
	}
}

func (rt *resultTable) add(k *keptResult) {
	rt.byRun[k.Run.ID] = k
	rt.bytes += costOfCopy(&k.Copy)
}

func (rt *resultTable) remove(run identity.UUID) {
	if k := rt.byRun[run]; k != nil {
		rt.round.deleteNote(k.note)
		rt.parts.release(k.Copy.Parts)
		rt.bytes -= costOfCopy(&k.Copy)
		delete(rt.byRun, run)
	}
}

// find answers with the copy of the result of run, or else says whether that was refused.
func (rt *resultTable) find(run identity.UUID) queue.Answer {
	if k := rt.byRun[run]; k != nil {
		return queue.Answer{Result: &k.Copy}
	}
	for _, refused := range rt.unkept {
		if refused == run {
			return queue.Answer{Needs: []queue.ResultNeed{queue.ResultRefused}}
		}
	}
	return queue.Answer{}
}

// unkeptFor returns the value of [queue.Answer].Unkept.
func (rt *resultTable) unkeptFor(waiters []queue.Waiter) map[identity.UUID]identity.UUID {
	unkept := make(map[identity.UUID]identity.UUID)
	for _, w := range waiters {
		if run, isRefused := rt.unkept[rt.waits.steps[w.Run]]; isRefused {
			unkept[w.Run] = run
		}
	}
	return unkept
}

// room returns how many bytes all results may take: an eighth of the history. Waiting runs may take three quarters, and
// ended runs need the rest.
func (rt *resultTable) room() int64 {
	forRuns, _ := rt.cfg.Room()
	return forRuns / 6
}

// hasOldServer reports whether a server is known to be too old for the notes of results. One that has not been heard
// since a restart does not count, because that is when copies matter most, and attachParts repairs what it could harm.
func (rt *resultTable) hasOldServer() bool {
	if rt.cfg.Versions == nil {
		return false
	}
	isOld := func(version string) bool { return version != "" && !release.Meets(version, resultsRelease) }
	return slices.ContainsFunc(slices.Collect(maps.Values(rt.cfg.Versions())), isOld)
}

// offer answers o, and keeps the uploaded results for which steps wait.
func (rt *resultTable) offer(ctx context.Context, o *queue.OfferResults) ([]queue.ResultNeed, error) {
	rt.parts.releaseLoose(o.Abandoned...)
	runs, err := rt.readOffered(ctx, o.Copies)
	if err != nil {
		return nil, err
	}
	readers, err := rt.findReaders(ctx, slices.Collect(maps.Values(runs)))
	if err != nil {
		return nil, err
	}
	// The kept results are searched at most once for each request.
	spares := sync.OnceValues(func() ([]spareResult, error) { return rt.findSpares(ctx) })
	needs := make([]queue.ResultNeed, len(o.Copies))
	for i, c := range o.Copies {
		needs[i] = queue.ResultUnneeded
		switch r := runs[c.Run]; {
		case len(readers.ofRun[c.Run]) > 0:
			if needs[i], err = rt.takeAwaited(&c, r, spares); err != nil {
				return nil, err
			}
			rt.noteNeed(c.Run, readers.ofRun[c.Run], needs[i])
		case r != nil && readers.mayRead(r):
			if need := rt.take(&c, r, rt.room()/2); need != queue.ResultRefused {
				needs[i] = need
			}
		}
		rt.parts.releaseLoose(c.Parts...)
	}
	return needs, nil
}

// noteNeed remembers for the readers of run whether its result was refused.
func (rt *resultTable) noteNeed(run identity.UUID, readers []step, need queue.ResultNeed) {
	for _, s := range readers {
		if need == queue.ResultRefused {
			rt.unkept[s] = run
		} else if rt.unkept[s] == run {
			delete(rt.unkept, s)
		}
	}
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
			runs[r.ID] = &journal.Run{ID: r.ID, By: r.By, Batch: r.Batch, Ancestors: r.Ancestors}
		}
	}
	return runs, err
}

// takeAwaited is take for a result for which a step waits. Spare results make room for it.
func (rt *resultTable) takeAwaited(c *queue.ResultCopy, r *journal.Run, spares func() ([]spareResult, error)) (queue.ResultNeed, error) {
	need := rt.take(c, r, rt.room())
	if need != queue.ResultRefused || !mayFit(c, rt.room()) {
		return need, nil
	}
	all, err := spares()
	for _, spare := range all {
		if need == queue.ResultRefused {
			rt.remove(spare.Run.ID)
			need = rt.take(c, r, rt.room())
		}
	}
	return need, err
}

// mayFit reports whether c can be kept in free bytes.
func mayFit(c *queue.ResultCopy, free int64) bool {
	if c.IsDropped || c.Size > queue.MaxKeptResult {
		return false
	}
	// The margin is for the cost of the parts. Without it, an upload could be wanted and refused for ever.
	return max(int64(c.Size+c.Size/16), costOfCopy(c)) <= free
}

// take keeps c, the result of the run r, if it is uploaded, and if all results then fit into room bytes.
func (rt *resultTable) take(c *queue.ResultCopy, r *journal.Run, room int64) queue.ResultNeed {
	switch old := rt.byRun[c.Run]; {
	// The copy of another node is that of an attempt which was declared lost.
	case old != nil && old.Copy.Node == c.Node:
		return queue.ResultKept
	case !mayFit(c, room-rt.bytes):
		return queue.ResultRefused
	case rt.hasOldServer():
		return queue.ResultUnknown
	case !rt.parts.areResult(c.Parts, c.Size):
		return queue.ResultWanted
	}
	rt.remove(c.Run)
	rt.parts.attach(c.Parts)
	k := &keptResult{Copy: *c, Run: *r}
	k.note = rt.round.writeNote(nil, store.NoteResult, queue.Marshal(k))
	rt.add(k)
	return queue.ResultKept
}

// A spareResult is a kept one for which no step is known to wait.
type spareResult struct {
	*keptResult
	isDoubtful bool // One may do so nevertheless.
}

// findSpares returns the spare results in the order in which they go: the oldest first, and the doubtful ones last.
func (rt *resultTable) findSpares(ctx context.Context) ([]spareResult, error) {
	all := slices.SortedFunc(maps.Values(rt.byRun), func(a, b *keptResult) int { return a.note.Changed.Compare(b.note.Changed) })
	runs := make([]*journal.Run, len(all))
	for i, k := range all {
		runs[i] = &k.Run
	}
	readers, err := rt.findReaders(ctx, runs)
	if err != nil {
		return nil, err
	}
	var unread, doubtful []spareResult
	for _, k := range all {
		if len(readers.ofRun[k.Run.ID]) > 0 {
			continue
		}
		if readers.mayRead(&k.Run) {
			doubtful = append(doubtful, spareResult{k, true})
		} else {
			unread = append(unread, spareResult{k, false})
		}
	}
	return append(unread, doubtful...), nil
}

// expire removes the spare results that are old or take too much room, and forgets the refusals of ended steps.
func (rt *resultTable) expire(ctx context.Context) error {
	for _, n := range rt.useless {
		rt.round.deleteNote(n)
	}
	rt.useless = nil
	if len(rt.unkept) > 0 {
		open := rt.openSteps()
		maps.DeleteFunc(rt.unkept, func(s step, _ identity.UUID) bool { return !open[s] })
	}
	spares, err := rt.findSpares(ctx)
	for _, k := range spares {
		keep := keepSpare
		if k.isDoubtful {
			keep = keepDoubtful
		} else if rt.bytes > rt.room()/8 {
			keep = keepFresh
		}
		if rt.round.now.Sub(k.note.Changed) > keep {
			rt.remove(k.Run.ID)
		}
	}
	return err
}
