package dispatch

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/tree"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// This file finds the steps of a chain (Q27). Its cancel is then that of a tree with many roots.

const (
	// Limit (runs): Runs that `cancel --chain` finds: {}, within {pastTimeout}. Nothing is canceled; cancel the last step, and
	// then the large batch or tree.
	maxChain = 100_000
	// clockSlack is how far the clocks that have stamped two runs may differ.
	clockSlack = 5 * time.Minute
)

var errLongChain = &queue.RefusedError{
	Refusal: queue.Invalid,
	Why:     "the chain is too large to follow, so nothing was canceled; name a step that has not ended, or cancel its last step and then its batches and trees",
}

// A step is a run of owner that waits for after, or has done so.
type step struct {
	after identity.UUID
	owner string
}

// findChains sets the roots of the calls that are about chains. Only the first request of a cancel searches, and the
// later ones find the steps in its marker.
func (s *queueState) findChains(ctx context.Context, calls []*call) error {
	for c, t := range callsOf[*queue.Tree](calls) {
		if !t.IsChain() || c.answer.Refusal != 0 {
			continue
		}
		owner := s.trees.ownerOf(t)
		if m := s.markers.byCancel[t.Chain]; m != nil && m.IsTree && m.Cancel.Owner == owner {
			c.roots = queue.SplitIDs(m.IDs)
			continue
		}
		search := chainSearch{
			waits: s.waits, owner: owner, reach: t.Reach, deadline: time.Now().Add(pastTimeout),
			next: make(map[identity.UUID][]identity.UUID), seen: make(map[chainLink]bool), steps: make(map[identity.UUID]bool),
		}
		err := search.run(ctx, t.Root)
		if refused, ok := errors.AsType[*queue.RefusedError](err); ok {
			c.answer = refusal(refused.Refusal, "%s", refused.Why)
		} else if err != nil {
			return err
		}
		c.roots = slices.Collect(maps.Keys(search.steps))
	}
	return nil
}

// A chainSearch finds all that follows a run or descends from it, all that these runs still wait for, and so on. It does
// not go back through work that is done, because independent chains may have begun after the same run.
type chainSearch struct {
	waits    *waitTable
	owner    string
	reach    actorname.Set
	deadline time.Time

	next    map[identity.UUID][]identity.UUID // What directly follows each run, list or batch.
	seen    map[chainLink]bool
	pending []chainLink
	steps   map[identity.UUID]bool // The result.
}

// A chainLink is a run, a list or a batch, and how the search has come to it.
type chainLink struct {
	id  identity.UUID
	way way
}

type way int

const (
	follows  way = iota // It comes after a step.
	precedes            // A step waits for it.
	descends            // A step has started it.
	encloses            // A step is in its tree.
)

// run finds the chain of root. An error other than a [*queue.RefusedError] is that of the store.
func (cs *chainSearch) run(ctx context.Context, root identity.UUID) error {
	for id, s := range cs.waits.steps {
		if s.owner == cs.owner {
			cs.next[s.after] = append(cs.next[s.after], id)
		}
	}
	e := cs.waits.round.runAt(root)
	if e == nil { // A call has no entry.
		cs.steps[root] = true
	} else if !e.IsOpen() {
		if err := cs.linkEnded(ctx, e.Record.Run.Since.Add(-clockSlack)); err != nil {
			return err
		}
	}
	for cs.add(follows, root); len(cs.pending) > 0; {
		links := cs.pending
		cs.pending = nil
		ids := make([]identity.UUID, len(links))
		for i, l := range links {
			ids[i] = l.id
		}
		if err := cs.read(ctx, ids, func(i int, e *store.Entry) error { return cs.visit(ctx, links[i], e) }); err != nil {
			return err
		}
		if len(cs.pending) == 0 {
			cs.add(descends, cs.waits.trees.below(slices.Collect(maps.Keys(cs.steps)), cs.owner)...)
		}
	}
	return nil
}

// add queues ids for a visit. It follows the links that are in memory at once, so that a long chain takes few reads.
func (cs *chainSearch) add(w way, ids ...identity.UUID) {
	for _, id := range ids {
		l := chainLink{id, w}
		if cs.seen[l] || cs.steps[id] && w != follows {
			continue
		}
		cs.seen[l] = true
		cs.pending = append(cs.pending, l)
		if w == follows {
			cs.add(follows, cs.next[id]...)
		}
		after := cs.waits.steps[id].after
		if _, waits := cs.waits.waiting[target{ofRun, after, cs.owner}][id]; waits {
			cs.add(precedes, after)
		}
	}
}

// read calls visit with the index and the entry of each id. The entry is nil unless it is a run of the owner.
func (cs *chainSearch) read(ctx context.Context, ids []identity.UUID, visit func(int, *store.Entry) error) error {
	for from := 0; from < len(ids); from += readAtOnce {
		found, err := cs.waits.round.store.Get(ctx, ids[from:min(len(ids), from+readAtOnce)], false /* no bodies */)
		if err != nil {
			return err
		}
		for i, e := range found {
			if len(cs.steps) > maxChain || time.Now().After(cs.deadline) {
				return errLongChain
			}
			if !isRunOf(e, cs.owner) {
				e = nil
			}
			if err := visit(from+i, e); err != nil {
				return err
			}
		}
	}
	return nil
}

// visit decides whether l is a step, and queues its neighbors. e is nil unless l is a run.
func (cs *chainSearch) visit(ctx context.Context, l chainLink, e *store.Entry) error {
	if e == nil && l.way == precedes {
		members, err := cs.membersOf(ctx, l.id)
		cs.add(precedes, members...)
		return err
	}
	if e == nil || cs.steps[l.id] {
		return nil
	}
	r := &e.Record.Run
	if l.way == precedes && cs.isDone(e) {
		return nil
	}
	// As with a tree, the right to cancel a run includes its descendants.
	isDescendant := slices.ContainsFunc(r.Ancestors.IDs(), func(id identity.UUID) bool { return cs.steps[id] })
	if l.way != descends && !isDescendant && !cs.reach.Has(r.Actor.Name) {
		return &queue.RefusedError{Refusal: queue.NotAllowed, Why: queue.ErrOutOfReach.Error()}
	}
	cs.steps[r.ID] = true
	cs.add(follows, cs.next[r.ID]...)
	if r.Batch != (identity.UUID{}) {
		cs.add(follows, r.Batch)
	}
	for _, list := range cs.waits.lists.with[r.ID] {
		cs.add(follows, list.id)
	}
	if r.After != (identity.UUID{}) && !hasStarted(r) {
		cs.add(precedes, r.After)
	}
	return cs.visitTrees(ctx, r)
}

func hasStarted(r *journal.Run) bool { return r.Node != identity.NodeID{} || r.Attempts != nil }

// isDone reports whether the run e has worked and ended, and its tree is neither awaited nor being canceled.
func (cs *chainSearch) isDone(e *store.Entry) bool {
	if e.IsOpen() || !hasStarted(&e.Record.Run) {
		return false
	}
	return cs.waits.waiting[target{ofTree, e.ID(), cs.owner}] == nil && cs.waits.markers.findTree(cs.owner, e.ID()) == nil
}

// visitTrees queues the runs that follow a tree with r in it, and the further roots that a very deep tree of r needs.
func (cs *chainSearch) visitTrees(ctx context.Context, r *journal.Run) error {
	for _, root := range r.Ancestors.IDs() {
		if cs.steps[root] || cs.seen[chainLink{root, encloses}] {
			continue
		}
		cs.seen[chainLink{root, encloses}] = true
		for ids := range slices.Chunk(cs.next[root], roundRuns) {
			found, err := cs.waits.round.store.Get(ctx, ids, true /* with bodies */)
			if err != nil {
				return err
			}
			for _, e := range found {
				if isRunOf(e, cs.owner) && e.Record.Run.After == root && isAfterTree(e) {
					cs.add(follows, e.ID())
				}
			}
		}
	}
	if len(r.Ancestors.IDs()) < journal.LineageEnd || cs.seen[chainLink{r.ID, descends}] {
		return nil
	}
	ctx, stop := context.WithDeadline(ctx, cs.deadline)
	defer stop()
	roots, err := cs.waits.cfg.Past.Roots(ctx, r.ID)
	cs.add(descends, cs.waits.trees.below(roots, cs.owner)...)
	return refuseAfterPast(err)
}

// isAfterTree reports whether the run e waits for a tree, or has done so.
func isAfterTree(e *store.Entry) bool {
	if e.Waiting != nil {
		return targetOf(&e.Record.Run, e.Waiting).kind == ofTree
	}
	var options struct {
		AfterTree bool `json:"after_tree"`
	}
	return json.Unmarshal(e.Record.Options, &options) == nil && options.AfterTree
}

// membersOf returns the runs of a list or a batch.
func (cs *chainSearch) membersOf(ctx context.Context, id identity.UUID) ([]identity.UUID, error) {
	if runopt.IsList(id) {
		return cs.waits.membersOf(ctx, target{ofList, id, cs.owner})
	}
	ctx, stop := context.WithDeadline(ctx, cs.deadline)
	defer stop()
	members, err := cs.waits.cfg.Past.BatchRuns(ctx, id, cs.owner, maxChain+1)
	if len(members) > maxChain {
		return nil, errLongChain
	}
	return members, refuseAfterPast(err)
}

// refuseAfterPast turns an error of the [Past] into a refusal, because it must not end the term.
func refuseAfterPast(err error) error {
	if err == nil {
		return nil
	}
	return &queue.RefusedError{Refusal: queue.Full, Why: fmt.Sprintf("read the history: %v", err)}
}

// linkEnded adds to cs.next the links through runs that have ended since that time. A run names only what precedes it,
// so linkEnded goes back from all open steps of the owner.
func (cs *chainSearch) linkEnded(ctx context.Context, since time.Time) error {
	// An ended step may also lead to open descendants.
	cs.waits.ancestry.Below(func(r tree.Root) bool {
		if r.Owner == cs.owner && cs.next[r.ID] == nil {
			cs.next[r.ID] = []identity.UUID{}
		}
		return false
	})
	pending := slices.Collect(maps.Keys(cs.next))
	link := func(later identity.UUID, earlier ...identity.UUID) {
		for _, id := range earlier {
			if cs.next[id] == nil {
				pending = append(pending, id)
			}
			cs.next[id] = append(cs.next[id], later)
		}
	}
	for len(pending) > 0 {
		// The links of open steps are in memory.
		ids := slices.DeleteFunc(pending, func(id identity.UUID) bool { return cs.waits.steps[id] != step{} })
		pending = nil
		err := cs.read(ctx, ids, func(i int, e *store.Entry) error {
			if e == nil && len(cs.next[ids[i]]) == 0 { // It is a call.
				return nil
			}
			if e == nil {
				members, err := cs.membersOf(ctx, ids[i])
				link(ids[i], members...)
				return err
			}
			r := &e.Record.Run
			isEarlier := !r.Ended.IsZero() && r.Ended.Before(since)
			if e.IsOpen() || isEarlier {
				return nil
			}
			link(r.ID, r.Ancestors.IDs()...)
			if r.After != (identity.UUID{}) {
				link(r.ID, r.After)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// othersOf returns the runs besides its root that the cancel of t covers. Those of a chain may have ended.
func (s *queueState) othersOf(t *queue.Tree, roots []identity.UUID) []identity.UUID {
	ids := s.trees.below(roots, s.trees.ownerOf(t))
	if !t.IsChain() {
		return ids
	}
	ids = slices.DeleteFunc(append(ids, roots...), func(id identity.UUID) bool { return id == t.Root })
	slices.SortFunc(ids, compareIDs)
	return slices.Compact(ids)
}

// describeChain counts the runs that nodes still have of a canceled chain, besides its root.
func (s *queueState) describeChain(t *queue.Tree, roots []identity.UUID) (state queue.TreeState) {
	for _, id := range s.othersOf(t, roots) {
		if a := s.assigned.of(id); a != nil {
			state.Descendants++
			if _, isSilent := s.detector.SilentFor(a.run.Node.UUID); isSilent {
				state.Unknown++
			} else if queue.IsOverdue(&a.run) {
				state.Overdue, state.OverdueRun = state.Overdue+1, id
			}
		}
	}
	return state
}
