package dashboard

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/journal"
)

// Limits of a list of runs.
const (
	usualRuns = 100
	// Limit (history): Runs that the dashboard lists or cancels at once: {}. Cancel their batch or their owner instead.
	maxRuns     = 1000
	scanPage    = 2048   // How many runs are read at once.
	maxSearched = 16_000 // How many are read for one answer, if a filter has no index.
	maxFilter   = 1 << 10
)

// A runFilter selects runs for a user.
type runFilter struct {
	user
	query       journal.RunQuery
	actor, text string
}

// A listedRun is a run with the type of its error, without which many messages mean nothing.
type listedRun struct {
	journal.Run
	ErrorType string `json:"error_type,omitempty"`
}

type runList struct {
	Runs     []listedRun   `json:"runs"`
	Next     identity.UUID `json:"next,omitzero"`
	Doubt    string        `json:"doubt,omitempty"`
	Oldest   time.Time     `json:"oldest,omitzero"`
	Searched int           `json:"searched,omitempty"`
}

func (d *Dashboard) listRuns(r *http.Request, u user) (runList, error) {
	f, err := filterOf(r, u)
	if digits := r.URL.Query().Get("batch"); err == nil && digits != "" && !parseID(digits, &f.query.Batch) {
		var found batches.Selection
		found, err = d.findBatch(r.Context(), digits, u)
		f.query.Batch = found.ID
	}
	switch by := f.query.By; {
	case err != nil:
		return runList{}, err
	case by == "":
		f.query.By = u.only
	case !u.may(by):
		return runList{Runs: []listedRun{}}, nil
	}
	return recall(r.Context(), d.lists, f, func(context.Context) (runList, error) { return d.searchRuns(&f), nil })
}

// filterOf reads the parameters of r, except for the batch.
func filterOf(r *http.Request, u user) (f runFilter, err error) {
	p := r.URL.Query()
	f = runFilter{u, journal.RunQuery{By: p.Get("by"), Label: p.Get("label"), Private: true}, p.Get("actor"), strings.ToLower(p.Get("text"))}
	if max(len(f.query.By), len(f.query.Label), len(f.actor), len(f.text)) > maxFilter {
		return f, badFilter("a filter may have %d bytes", maxFilter)
	}
	if f.query.States, err = runs.ParseStates(p.Get("state")); err != nil {
		return f, badFilter("%v", err)
	}
	if text := p.Get("after"); text != "" && !parseID(text, &f.query.Before) {
		return f, badFilter("after: want a whole id, not %.40q", text)
	}
	if text := p.Get("tree"); text != "" && !parseID(text, &f.query.Tree) {
		return f, badFilter("tree: want a whole id, not %.40q", text)
	}
	f.query.Limit, err = limitOf(r, usualRuns, maxRuns)
	return f, err
}

// searchRuns returns the newest runs that f selects.
func (d *Dashboard) searchRuns(f *runFilter) runList {
	list := runList{Runs: []listedRun{}}
	words := strings.Fields(f.text)
	isSearch := len(words) > 0 || f.actor != ""
	q, read := f.query, d.cfg.History.Page
	for searched, typed := 0, 0; ; {
		page := read(q)
		list.Doubt, list.Oldest = cmp.Or(list.Doubt, page.Doubt), page.Oldest
		for i, run := range page.Runs {
			if f.actor == "" || run.Actor.Name == f.actor {
				listed := listedRun{f.view(run), errorType(d.cfg.History, &run, f.user)}
				if listed.ErrorType != "" {
					typed++
				}
				if listed.hasWords(words) {
					list.Runs = append(list.Runs, listed)
				}
			}
			searched++
			isFull := len(list.Runs) == f.query.Limit
			if (isFull || searched == maxSearched || typed == maxTyped) && (page.More || i+1 < len(page.Runs)) {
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
			q.Limit, read = scanPage, d.cfg.History.Scan
		}
	}
}

// errorType returns the type of the error of run, if u may read that. Only its record has it.
func errorType(h History, run *journal.Run, u user) string {
	if run.State != journal.RunFailed || run.Exit != nil || !u.reads(run) {
		return ""
	}
	record, _ := h.Record(run.ID)
	if record == nil {
		return ""
	}
	return runs.RecordedEnd(*run, record).ErrorType
}

// hasWords reports whether the texts of r have all words, which are in lower case.
func (r *listedRun) hasWords(words []string) bool {
	if len(words) == 0 {
		return true
	}
	text := strings.ToLower(strings.Join([]string{r.ID.String(), r.By, r.Actor.String(), r.Endpoint, r.Label, r.Unique, r.Schedule, r.ErrorType, r.Reason, r.Summary}, " "))
	return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(text, word) })
}

// findRun returns the run whose id ends with id, if the route applies to it. Runs that u may not see do not count.
func (d *Dashboard) findRun(id string, u user) (none journal.Run, err error) {
	if !journal.IsID(id) {
		return none, notFound("%.40q is not an id", id)
	}
	switch found := d.cfg.History.Page(journal.RunQuery{ID: id, By: u.sees, Limit: 2, Private: true}); {
	case len(found.Runs) > 1:
		return none, ambiguous(id)
	case len(found.Runs) == 1 && !u.may(found.Runs[0].By):
		return none, u.notYours()
	case len(found.Runs) == 1:
		return found.Runs[0], nil
	case found.Doubt != "":
		return none, web.Problemf(http.StatusServiceUnavailable, "in-doubt", "run %s was not found, but may exist: %s", id, found.Doubt).WithRetry(1)
	default:
		return none, notFound("%v", &runs.UnknownError{ID: id, Oldest: found.Oldest})
	}
}
