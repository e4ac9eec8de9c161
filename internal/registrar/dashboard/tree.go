package dashboard

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
)

// maxBranches is how many descendants a page shows of each kind: failed ones, those that have not ended, and any.
const maxBranches = 100

// A tree has the relatives of a run or a job.
type tree struct {
	// Rows has the ancestors, the run itself, and its descendants, each after its parent.
	Rows  []branch `json:"rows"`
	Open  bool     `json:"open,omitempty"` // A descendant has not ended.
	More  bool     `json:"more,omitempty"` // Some descendants are left out.
	Doubt string   `json:"doubt,omitempty"`
}

// A branch is one row of a tree.
type branch struct {
	ID    identity.UUID `json:"id"`
	Depth int           `json:"depth"`
	Run   *listedRun    `json:"run,omitempty"` // Nil for a call that has not failed, and for a run that is not kept.
}

// showTree returns the ancestors and descendants of the run or job whose whole id is in the path.
func (d *Dashboard) showTree(r *http.Request, u user) (tree, error) {
	q := cacheKeyOf(r, u, "")
	var id identity.UUID
	if !lookup.ParseID(q.id, &id) {
		return tree{}, notFound("%.40q is not a whole id", q.id)
	}
	return loadCached(r.Context(), d.listCache, q, func(context.Context) (tree, error) { return d.findTree(id, u), nil })
}

// findTree returns the relatives of id that u may see. It searches separately for failed and for open descendants, so
// that newer ones do not crowd them out. Open in the result says that a descendant is unfinished, More that some are
// left out, and Doubt why the history may be incomplete.
func (d *Dashboard) findTree(id identity.UUID, u user) (t tree) {
	found := make(map[identity.UUID]*journal.Run)
	// Private includes the summaries of arguments, and Calls includes failed calls.
	base := journal.RunQuery{Tree: id, By: u.Sees, Limit: maxBranches, Private: true, Calls: true}
	failed, open := base, base
	// CallStates are the states failed, deadline and lost.
	failed.States, open.Active = runs.CallStates, true
	for _, q := range []journal.RunQuery{base, failed, open} {
		list := d.cfg.History.Scan(q)
		t.More, t.Doubt = t.More || list.More, cmp.Or(t.Doubt, list.Doubt)
		for i := range list.Runs {
			found[list.Runs[i].ID] = &list.Runs[i]
		}
	}
	lookUp := func(id identity.UUID) {
		if list := d.cfg.History.Scan(journal.RunQuery{ID: id.String(), By: u.Sees, Limit: 1, Private: true, Calls: true}); len(list.Runs) > 0 {
			found[id] = &list.Runs[0]
		}
	}
	lookUp(id)
	t.Rows = arrange(found)
	for i := range t.Rows {
		row := &t.Rows[i]
		// Ancestors have rows, but the searches did not return them. Each costs a read, so only the first rows get one:
		// maxBranches for each of the three searches, and as many again for ancestors.
		if found[row.ID] == nil && i < 4*maxBranches {
			lookUp(row.ID)
		}
		if run := found[row.ID]; run != nil {
			row.Run = new(d.listed(run, u))
			t.Open = t.Open || !run.IsOver() && run.Ancestors.Has(id)
		}
	}
	return t
}

// arrange returns a row for each run and each of its ancestors. Children follow their parent, the oldest first.
func arrange(all map[identity.UUID]*journal.Run) []branch {
	parents := make(map[identity.UUID]identity.UUID) // Zero for a root.
	for id, run := range all {
		var parent identity.UUID
		// Ancestors are listed from the root down. Deeply nested runs omit some, so two lists may disagree about a
		// parent. Each id needs just one row, so the first parent found stays.
		for _, next := range append(run.Ancestors.IDs(), id) {
			parents[next] = cmp.Or(parents[next], parent)
			parent = next
		}
	}
	children := make(map[identity.UUID][]identity.UUID)
	requested := func(id identity.UUID) time.Time {
		if run := all[id]; run != nil && !queue.HasPastTime(id) {
			return run.Since
		}
		return identity.Born(id)
	}
	byAge := func(a, b identity.UUID) int {
		return cmp.Or(requested(a).Compare(requested(b)), bytes.Compare(a[:], b[:]))
	}
	for _, id := range slices.SortedFunc(maps.Keys(parents), byAge) {
		children[parents[id]] = append(children[parents[id]], id)
	}
	rows := []branch{}
	var add func(parent identity.UUID, depth int)
	add = func(parent identity.UUID, depth int) {
		below := children[parent]
		// Visit each parent only once. Clients choose ids, so the ancestry could have a cycle.
		delete(children, parent)
		for _, id := range below {
			rows = append(rows, branch{ID: id, Depth: depth})
			add(id, depth+1)
		}
	}
	add(identity.UUID{}, 0)
	return rows
}
