package dashboard

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/failures"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/viewer"
)

// Limits of a list of runs.
const (
	defaultRuns = 100
	// Limit (history): Runs that the dashboard lists or cancels at once: {}. Cancel their batch or their owner instead.
	maxRuns     = 1000
	scanPage    = 2048   // How many runs are read at once.
	maxSearched = 16_000 // How many are read for one answer, if a filter has no index.
	maxCauses   = 1000   // How many records of failures are read for it.
	maxFilter   = 1 << 10
)

// A runFilter selects runs for a user.
type runFilter struct {
	user
	query  journal.RunQuery
	within time.Duration // If not zero, it replaces query.Since at each search.
	text   string

	// The history has no index of these. Each must match exactly, unless it is empty.
	pool, function, node, schedule, group string
}

// hasNames reports whether run matches the pool, function, node, schedule and group of f. An empty filter matches all
// runs. An entity also matches the name of its pool.
func (f *runFilter) hasNames(run *journal.Run) bool {
	is := func(want, got string) bool { return want == "" || want == got }
	// An entity is the actor for one key of a pool, and its name contains that of the pool.
	name := failures.NameOf(run.Actor.Name, run.Endpoint)
	if !is(f.pool, run.Actor.Name) && !name.IsOf(f.pool) || !is(f.function, name.Function) {
		return false
	}
	return is(f.node, run.Actor.Node.Name) && is(f.schedule, run.Schedule) && is(f.group, run.Group)
}

// A listedRun is a run with the cause of its failure, without which many messages mean nothing.
type listedRun struct {
	journal.Run
	failures.Cause
	RetriedAs identity.UUID `json:"retried_as,omitzero"`
}

// hasCause reports whether run failed with an error whose details u may read.
func hasCause(run *journal.Run, u user) bool {
	return run.State == journal.RunFailed && u.Viewer.Reads(run.By)
}

// listed returns run as u sees it in lists. A search must use only this, or its matches would reveal hidden fields.
func (d *Dashboard) listed(run *journal.Run, u user) listedRun {
	listed := listedRun{Run: viewer.Show(u.Viewer, *run)}
	if hasCause(run, u) {
		record, _ := d.cfg.History.ReadRecord(queue.RecordID(run)) // Without it, the run still has its reason.
		listed.Cause = failures.CauseOf(run, record)
	}
	return listed
}

// withRetries marks the runs in list that were retried.
func (d *Dashboard) withRetries(list runList) runList {
	all := make([]journal.Run, len(list.Runs))
	for i := range all {
		all[i] = list.Runs[i].Run
	}
	retries, doubt := d.failures.Retries(all...)
	for i := range all {
		list.Runs[i].RetriedAs = retries[all[i].ID]
	}
	list.Doubt = cmp.Or(list.Doubt, doubt)
	return list
}

type runList struct {
	Runs     []listedRun   `json:"runs"`
	Next     identity.UUID `json:"next,omitzero"`
	Doubt    string        `json:"doubt,omitempty"`
	Oldest   time.Time     `json:"oldest,omitzero"`
	Searched int           `json:"searched,omitempty"`
}

// listRuns returns a page of the runs that the parameters of r select. A batch may be named by the last digits of its
// id. A user who is limited to one owner gets that owner's runs, or an empty list when asking for somebody else's.
func (d *Dashboard) listRuns(r *http.Request, u user) (runList, error) {
	f, err := filterOf(r, u)
	// ParseID stores a complete id directly. Anything shorter must be looked up.
	if digits := r.URL.Query().Get("batch"); err == nil && digits != "" && !lookup.ParseID(digits, &f.query.Batch) {
		var found batches.Selection
		found, err = d.resolverFor(u).Batch(r.Context(), digits)
		f.query.Batch = found.ID
	}
	switch by := f.query.By; {
	case err != nil:
		return runList{}, err
	case by == "":
		// Only is empty if u may list the runs of all owners.
		f.query.By = u.Only
	case !u.Allows(by):
		return runList{Runs: []listedRun{}}, nil
	}
	return loadCached(r.Context(), d.listCache, f, func(context.Context) (runList, error) { return d.withRetries(d.searchRuns(&f)), nil })
}

// filterOf parses the query parameters of r into a filter of runs. The batch is left to the caller, because an
// abbreviated id needs a lookup. The parameter actor is another name for pool, and tree selects a run with its
// descendants.
func filterOf(r *http.Request, u user) (f runFilter, err error) {
	p := r.URL.Query()
	// Private asks for the summaries of arguments, and Waits for the reasons why queued runs wait.
	f = runFilter{
		user: u, query: journal.RunQuery{By: p.Get("by"), Label: p.Get("label"), Private: true, Waits: true}, text: strings.ToLower(p.Get("text")),
		pool: cmp.Or(p.Get("pool"), p.Get("actor")), function: p.Get("function"), node: p.Get("node"), schedule: p.Get("schedule"), group: p.Get("group"),
	}
	// Failed calls are listed with the runs, unless the filter needs a schedule or a group, which calls never have.
	f.query.Calls = f.schedule == "" && f.group == ""
	for key := range p {
		if len(p.Get(key)) > maxFilter {
			return f, badFilter("a filter may have %d bytes", maxFilter)
		}
	}
	if text := p.Get("within"); text != "" {
		if f.within, err = time.ParseDuration(text); err != nil || f.within <= 0 {
			return f, badFilter("within: want a duration like 24h, not %.40q", text)
		}
	}
	for key, to := range map[string]*time.Time{"since": &f.query.Since, "until": &f.query.Until} {
		if text := p.Get(key); text != "" && to.UnmarshalText([]byte(text)) != nil {
			return f, badFilter("%s: want a date like 2027-01-31 or a time like 2027-01-31T14:30, not %.40q", key, text)
		}
		// The filter serves as a cache key, and == on times also compares their locations.
		*to = to.UTC()
	}
	if f.query.States, err = runs.ParseStates(p.Get("state")); err != nil {
		return f, badFilter("%v", err)
	}
	// The list is newest first, so the page after a run has the runs from before it.
	if text := p.Get("after"); text != "" && !lookup.ParseID(text, &f.query.Before) {
		return f, badFilter("after: want a whole id, not %.40q", text)
	}
	if text := p.Get("tree"); text != "" && !lookup.ParseID(text, &f.query.Tree) {
		return f, badFilter("tree: want a whole id, not %.40q", text)
	}
	f.query.Limit, err = limitOf(r, defaultRuns, maxRuns)
	return f, err
}

// searchRuns returns the newest runs that f selects. The history has no index for text and names, so such a search
// scans further runs in large pages. To bound its cost, it stops after maxSearched runs, or after reading maxCauses
// records of failures. Searched then says how far it got. Next is the cursor for continuing, if runs remain.
func (d *Dashboard) searchRuns(f *runFilter) runList {
	list := runList{Runs: []listedRun{}}
	words := strings.Fields(f.text)
	isSearch := len(words) > 0 || cmp.Or(f.pool, f.function, f.node, f.schedule, f.group) != ""
	q, read := f.query, d.cfg.History.Page
	if since := time.Now().Add(-f.within); f.within > 0 && since.After(q.Since) {
		q.Since = since
	}
	for searched, causesRead := 0, 0; ; {
		page := read(q)
		// Doubt says why the list may be incomplete, and Oldest how far back the history reaches.
		list.Doubt, list.Oldest = cmp.Or(list.Doubt, page.Doubt), page.Oldest
		for i, run := range page.Runs {
			// The run must match the filter's pool, function, node, schedule and group.
			if f.hasNames(&run) {
				// If the run failed and the user may see why, listing it reads its full record from the store.
				if hasCause(&run, f.user) {
					causesRead++
				}
				if listed := d.listed(&run, f.user); listed.hasWords(words) {
					list.Runs = append(list.Runs, listed)
				}
			}
			searched++
			isFull := len(list.Runs) == f.query.Limit
			isOverBudget := searched == maxSearched || causesRead == maxCauses
			hasMore := page.More || i+1 < len(page.Runs)
			if hasMore && (isFull || isOverBudget) {
				list.Next = run.ID
				if !isFull {
					list.Searched = searched
				}
				return list
			}
		}
		if !page.More || len(page.Runs) == 0 {
			return list
		}
		q.Before = page.Runs[len(page.Runs)-1].ID
		if isSearch {
			// Unlike Page, Scan takes any limit, and does not ask nodes for the latest states.
			q.Limit, read = scanPage, d.cfg.History.Scan
		}
	}
}

// hasWords reports whether the texts of r have all words, which are in lower case.
func (r *listedRun) hasWords(words []string) bool {
	if len(words) == 0 {
		return true
	}
	// The colon after the error type lets a pasted "Type: message" match.
	texts := []string{
		r.ID.String(), r.By, r.Actor.String(), actorname.Shown(r.Actor.Name) + "/" + r.Endpoint, r.Label, r.Unique, r.Schedule, r.Group, r.Type + ":", r.Line,
		actorname.InText(r.Reason), r.Summary,
	}
	for _, id := range []identity.UUID{r.Batch, r.Parent, r.After, r.Repeats} {
		if id != (identity.UUID{}) {
			texts = append(texts, id.String())
		}
	}
	if !r.Canceller.IsZero() {
		texts = append(texts, r.Canceller.String())
	}
	if r.Progress != nil {
		texts = append(texts, r.Progress.Text)
	}
	// Earlier attempts of a retried run are searched, too.
	for _, a := range r.Earlier() {
		texts = append(texts, a.Node.Name, a.Reason)
	}
	text := strings.ToLower(strings.Join(texts, " "))
	return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(text, word) })
}
