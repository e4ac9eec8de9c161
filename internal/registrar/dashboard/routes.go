package dashboard

import (
	"encoding/json"
	"net/http"
	"strconv"

	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/viewer"
)

// An access says who may use a route.
type access struct {
	all     keys.Scope // The scope for everyone's work. If empty, the route has no data and needs no token.
	own     bool       // The scope call is enough for the work of the token's owner.
	changes bool       // The operator must have allowed actions.
}

var (
	anyone    = access{}
	observers = access{all: keys.Observe}
	viewers   = access{all: keys.Observe, own: true}
	readers   = access{all: keys.Admin, own: true}
	stoppers  = access{all: keys.Cancel, own: true, changes: true}
	repeaters = access{all: keys.Admin, own: true, changes: true}
)

// A handler answers a request of u, or returns an error without having written anything.
type handler func(d *Dashboard, w http.ResponseWriter, r *http.Request, u user) error

// A route is a handler, and who may use it.
type route struct {
	access
	serve handler
}

// routes has all routes by their patterns. They are not a public API: they change with the pages.
var routes = map[string]route{
	"GET /{$}":          {anyone, plain((*Dashboard).page)},
	"GET /runs":         {anyone, plain((*Dashboard).page)},
	"GET /runs/{id}":    {anyone, plain((*Dashboard).page)},
	"GET /failures":     {anyone, plain((*Dashboard).page)},
	"GET /batches":      {anyone, plain((*Dashboard).page)},
	"GET /batches/{id}": {anyone, plain((*Dashboard).page)},
	"GET /schedules":    {anyone, plain((*Dashboard).page)},
	"GET /machines":     {anyone, plain((*Dashboard).page)},
	"GET /pools":        {anyone, plain((*Dashboard).page)},
	"GET /actors":       {anyone, plain((*Dashboard).page)},
	"GET /nodes":        {anyone, plain((*Dashboard).page)},
	"GET /explain/{id}": {anyone, plain((*Dashboard).page)},

	"GET /dashboard/{file}":                     {anyone, plain((*Dashboard).file)}, // For the login page.
	"GET /dashboard/static/{version}/{file...}": {anyone, plain((*Dashboard).file)},

	"GET /dashboard/stream": {observers, plain((*Dashboard).stream)},
	"GET /dashboard/actors": {observers, plain((*Dashboard).actors)},

	"GET /dashboard/callers": {observers, asJSON((*Dashboard).listCallers)},

	"GET /dashboard/me":           {viewers, asJSON((*Dashboard).me)},
	"GET /dashboard/runs":         {viewers, asJSON((*Dashboard).listRuns)},
	"GET /dashboard/runs/{id}":    {viewers, asJSON((*Dashboard).showRun)},
	"GET /dashboard/trees/{id}":   {viewers, asJSON((*Dashboard).showTree)},
	"GET /dashboard/failures":     {viewers, asJSON((*Dashboard).listFailures)},
	"GET /dashboard/attention":    {viewers, asJSON((*Dashboard).showAttention)},
	"GET /dashboard/totals":       {viewers, asJSON((*Dashboard).showTotals)},
	"GET /dashboard/schedules":    {viewers, asJSON((*Dashboard).listSchedules)},
	"GET /dashboard/batches":      {viewers, asJSON((*Dashboard).listBatches)},
	"GET /dashboard/batches/{id}": {viewers, asJSON((*Dashboard).showBatch)},
	"GET /dashboard/work":         {viewers, asJSON((*Dashboard).listJobs)},
	"GET /dashboard/cancels":      {viewers, asJSON((*Dashboard).listCancels)},
	"GET /dashboard/explain/{id}": {viewers, asJSON((*Dashboard).explain)},

	"GET /dashboard/runs/{id}/log":            {readers, asJSON((*Dashboard).showLog)},
	"GET /dashboard/runs/{id}/log.txt":        {readers, (*Dashboard).saveLog},
	"GET /dashboard/runs/{id}/arguments.json": {readers, (*Dashboard).saveArguments},
	"GET /dashboard/runs/{id}/result.json":    {readers, (*Dashboard).saveResult},

	"POST /dashboard/cancel/{id}":         {stoppers, (*Dashboard).cancel},
	"POST /dashboard/runs/cancel":         {stoppers, asJSON((*Dashboard).cancelRuns)},
	"POST /dashboard/batches/{id}/cancel": {stoppers, asJSON((*Dashboard).cancelBatch)},
	"POST /dashboard/batches/{id}/pause":  {stoppers, asJSON((*Dashboard).pauseBatch)},
	"POST /dashboard/batches/{id}/resume": {stoppers, asJSON((*Dashboard).resumeBatch)},
	"POST /dashboard/batches/{id}/retry":  {repeaters, asJSON((*Dashboard).retryBatch)},
	"POST /dashboard/failures/retry":      {repeaters, asJSON((*Dashboard).retryFailures)},
	"POST /dashboard/runs/{id}/retry":     {repeaters, asJSON((*Dashboard).retryRun)},
	"POST /dashboard/schedules/pause":     {stoppers, asJSON((*Dashboard).changeSchedule)},
	"POST /dashboard/schedules/resume":    {repeaters, asJSON((*Dashboard).changeSchedule)},
	"POST /dashboard/schedules/run":       {repeaters, asJSON((*Dashboard).changeSchedule)},
}

// Patterns returns the patterns of all routes, for tests.
func Patterns() (all []string) {
	for pattern := range routes {
		all = append(all, pattern)
	}
	return all
}

// Mount adds all routes to mux, which must be behind a [web.Guard] with the [Rules]. Each handler first checks the
// user's access to its route, and sends any error as a problem document.
func (d *Dashboard) Mount(mux *http.ServeMux) {
	for pattern, to := range routes {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			u, err := d.admit(r, to.access)
			if err == nil {
				err = to.serve(d, w, r, u)
			}
			if err != nil {
				problemOf(err).Write(w)
			}
		})
	}
}

// Rules returns two predicates for the [web.Guard] in front of mux. exempts matches the dashboard's static pages and
// files, which need no token. defers matches its other routes, which check scopes themselves because access depends on
// who owns the work.
func Rules(mux *http.ServeMux) (exempts, defers func(*http.Request) bool) {
	find := func(r *http.Request) (route, bool) {
		_, pattern := mux.Handler(r)
		to, ok := routes[pattern]
		return to, ok
	}
	exempts = func(r *http.Request) bool {
		to, ok := find(r)
		return ok && to.access == anyone
	}
	defers = func(r *http.Request) bool {
		to, ok := find(r)
		return ok && to.access != anyone
	}
	return exempts, defers
}

// plain returns the handler for f, whose answer is the same for all users.
func plain(f func(*Dashboard, http.ResponseWriter, *http.Request)) handler {
	return func(d *Dashboard, w http.ResponseWriter, r *http.Request, _ user) error {
		f(d, w, r)
		return nil
	}
}

// asJSON returns the handler that sends the result of f, as far as the user may see it.
func asJSON[T any](f func(*Dashboard, *http.Request, user) (T, error)) handler {
	return func(d *Dashboard, w http.ResponseWriter, r *http.Request, u user) error {
		answer, err := f(d, r, u)
		if err != nil {
			return err
		}
		w.Header().Set("Content-Type", web.JSON)
		e := json.NewEncoder(w)
		e.SetEscapeHTML(false)
		_ = e.Encode(viewer.Show(u.Viewer, answer)) // The page is gone if it fails.
		return nil
	}
}

// problemOf returns err as pages get it. It is a copy, because several requests may share err, and writing changes a
// problem.
func problemOf(err error) *web.Problem { return new(*lookup.Dashboard.Problem(err)) }

func notFound(format string, args ...any) *web.Problem {
	return web.Problemf(http.StatusNotFound, "not-found", format, args...)
}

func invalid(format string, args ...any) *web.Problem {
	return web.Problemf(http.StatusUnprocessableEntity, "invalid", format, args...)
}

func badFilter(format string, args ...any) *web.Problem {
	return web.Problemf(http.StatusBadRequest, "bad-filter", format, args...)
}

// limitOf returns the parameter limit of r, or usual if there is none.
func limitOf(r *http.Request, usual, most int) (int, error) {
	text := r.URL.Query().Get("limit")
	if text == "" {
		return usual, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 || n > most {
		return 0, badFilter("limit: want a number from 1 to %d, not %.40q", most, text)
	}
	return n, nil
}
