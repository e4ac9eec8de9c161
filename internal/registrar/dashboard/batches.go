package dashboard

import (
	"cmp"
	"context"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/journal"
)

const (
	usualBatches = 20
	// maxTyped is how many records are read for the types of the errors of a batch. An older run is taken to have the type
	// of the last one with the same message.
	maxTyped = 1000
	// The time that is left follows from this many of the latest ends, and needs at least minEnds.
	recentEnds = 200
	minEnds    = 3
)

// finder returns a finder that reads the history of this registrar.
func (d *Dashboard) finder() batches.Finder {
	h := d.cfg.History
	list := func(_ context.Context, q journal.RunQuery) (journal.RunList, error) {
		q.Private = true
		return h.Page(q), nil
	}
	scan := func(_ context.Context, q journal.RunQuery) (journal.RunList, error) {
		q.Private = true
		return h.Scan(q), nil
	}
	return batches.Finder{List: list, Queue: d.cfg.Queue, Local: &batches.Source{List: list, Scan: scan, Batches: h.Batches}}
}

func (d *Dashboard) listBatches(r *http.Request, u user) (batches.BatchList, error) {
	limit, err := limitOf(r, usualBatches, batches.MaxList)
	if err != nil {
		return batches.BatchList{}, err
	}
	return recall(r.Context(), d.lists, questionOf(r, user{only: u.only}, strconv.Itoa(limit)), func(ctx context.Context) (batches.BatchList, error) {
		return d.finder().Recent(ctx, "", u.only, limit)
	})
}

// findBatch returns the runs of the batch whose id ends with id to which the route applies. Batches that u may not see do
// not count.
func (d *Dashboard) findBatch(ctx context.Context, id string, u user) (none batches.Selection, err error) {
	if !journal.IsID(id) {
		return none, notFound("%.40q is not an id", id)
	}
	ids, doubt := make([]identity.UUID, 1), ""
	if !parseID(id, &ids[0]) {
		ids, doubt = d.cfg.History.Batches(id)
	}
	if len(ids) > 1 && u.sees != "" {
		ids = d.ownBatches(ctx, id, u.sees)
	}
	if len(ids) > 1 {
		return none, ambiguous(id)
	}
	if len(ids) == 1 && ids[0] != (identity.UUID{}) {
		list := d.finder().List
		if _, ok, err := runs.FindBatch(ctx, list, ids[0], u.only); ok || err != nil {
			return batches.Selection{ID: ids[0], OnlyBy: u.only}, err
		}
		if _, ok, _ := runs.FindBatch(ctx, list, ids[0], u.sees); ok && u.only != u.sees {
			return none, u.notYours()
		}
	}
	if doubt != "" {
		return none, web.Problemf(http.StatusServiceUnavailable, "in-doubt", "batch %s was not found, but may exist: %s", id, doubt).WithRetry(1)
	}
	return none, notFound("no batch has the id %s", id)
}

// ownBatches returns up to two batches of owner whose ids end with id. It reads all runs of owner, which is needed only if
// several batches have these digits.
func (d *Dashboard) ownBatches(ctx context.Context, id, owner string) (ids []identity.UUID) {
	for q := (journal.RunQuery{By: owner, Limit: scanPage}); ctx.Err() == nil && len(ids) < 2; {
		page := d.cfg.History.Scan(q)
		for _, run := range page.Runs {
			if q.Before = run.ID; run.Batch != (identity.UUID{}) && endsWith(run.Batch, id) && !slices.Contains(ids, run.Batch) {
				ids = append(ids, run.Batch)
			}
		}
		if !page.More || len(page.Runs) == 0 {
			break
		}
	}
	return ids
}

// parseID reports whether text has all digits of an id, and stores that in id.
func parseID(text string, id *identity.UUID) bool {
	return id.UnmarshalText([]byte(digitsOf(text))) == nil
}

// endsWith reports whether the digits of id end with those of text.
func endsWith(id identity.UUID, text string) bool {
	return strings.HasSuffix(digitsOf(id.String()), digitsOf(text))
}

func digitsOf(id string) string { return strings.ToLower(strings.ReplaceAll(id, "-", "")) }

// batchDetails is all that the page of a batch shows, but the list of its runs.
type batchDetails struct {
	batches.Batch
	LeftSeconds  float64         `json:"left_seconds,omitempty"`
	Failures     []*failureGroup `json:"failures"`
	MoreFailures int             `json:"more_failures,omitempty"`
}

func (d *Dashboard) showBatch(r *http.Request, u user) (batchDetails, error) {
	q := questionOf(r, u, "")
	return recall(r.Context(), d.lists, q, func(ctx context.Context) (details batchDetails, err error) {
		selected, err := d.findBatch(ctx, q.id, u)
		if err != nil {
			return details, err
		}
		var s *survey
		f := d.finder()
		f.Local.Watch = func() func(*journal.Run) {
			s = &survey{history: d.cfg.History, user: u, types: make(map[string]string)}
			return s.add
		}
		if details.Batch, err = f.Describe(ctx, selected); err != nil {
			return details, err
		}
		details.Failures, details.MoreFailures = s.failures.largest()
		if !details.Paused {
			details.LeftSeconds = math.Ceil(timeLeft(s.spans, details.Counts.Open()-details.Held, time.Now()).Seconds())
		}
		return details, nil
	})
}

// A survey collects the failures and the times of the runs of a batch.
type survey struct {
	history  History
	user     user
	failures failures
	spans    []span
	types    map[string]string // The last type of error for each generalized message.
	typed    int               // How many records have been read.
}

func (s *survey) add(run *journal.Run) {
	if !run.IsOver() {
		return
	}
	if run.State != journal.RunCanceled && !run.Begun.IsZero() && !run.Ended.IsZero() { // A cancel says nothing about the rate.
		s.spans = append(s.spans, span{run.Begun.UnixMilli(), run.Ended.UnixMilli()})
	}
	if run.State != journal.RunOK {
		s.failures.add(new(s.user.view(*run)), func(pattern string) string { return s.typeOf(run, pattern) })
	}
}

// typeOf returns the type of the error of run, if the user may read that. Only its record has it.
func (s *survey) typeOf(run *journal.Run, pattern string) string {
	if run.Exit != nil || !s.user.reads(run) {
		return ""
	}
	kind, isKnown := s.types[pattern]
	if s.typed >= maxTyped && (isKnown || len(s.types) >= maxTracked) {
		return kind
	}
	s.typed++
	if record, _ := s.history.Record(run.ID); record != nil {
		kind = runs.RecordedEnd(record).ErrorType
	}
	s.types[pattern] = kind
	return kind
}

// A span is when a run has begun and ended, in milliseconds.
type span struct{ begun, ended int64 }

// timeLeft estimates how long open runs will take, from the rate at which the latest of done have ended. It returns zero if
// that is unknown. It reorders done.
func timeLeft(done []span, open int, now time.Time) time.Duration {
	if len(done) < minEnds || open <= 0 {
		return 0
	}
	slices.SortFunc(done, func(a, b span) int { return cmp.Compare(b.ended, a.ended) })
	// The window begins with the end before the recent ones, or else with the work.
	from := slices.MinFunc(done, func(a, b span) int { return cmp.Compare(a.begun, b.begun) }).begun
	if len(done) > recentEnds {
		done, from = done[:recentEnds], done[recentEnds].ended
	}
	// It ends with the last run, unless the batch has been still for longer than the rest of the window.
	to := done[0].ended
	to = max(to, now.UnixMilli()-(to-from))
	seconds := float64(to-from) / 1000 / float64(len(done)) * float64(open)
	return time.Duration(min(max(seconds, 1), 1e9) * float64(time.Second))
}
