package gateway

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/parent"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// A series is the requests that a job sends while it holds a context; see [api.PreferSeries]. They share what the gateway
// knows of that job, so that not each of them asks its node.
type series struct {
	tie     *parent.Tie                     // That of the held context; nil if the requests start detached runs.
	lineage atomic.Pointer[journal.Lineage] // nil until a request has found it
}

// A seriesName tells a series from the other requests of its job, which may be the cleanup after a cancel.
type seriesName struct {
	sender       parent.Job
	caller, text string
}

// nameOfSeries returns the name of the series to which r belongs, if there is one.
func nameOfSeries(r *http.Request) (name seriesName, ok bool) {
	if name.sender, ok = parent.Of(r.Context()); ok {
		name.caller = web.Caller(r.Context())
		name.text, ok = web.Preference(r.Header.Values(web.HeaderPrefer), api.PreferSeries)
	}
	return name, ok
}

// A seriesTable has the series of the contexts that are held. The zero value is ready for use.
type seriesTable struct{ byName sync.Map }

// add makes s the series that r names, if any, until remove is called.
func (t *seriesTable) add(r *http.Request, s *series) (remove func()) {
	name, ok := nameOfSeries(r)
	if !ok {
		return func() {}
	}
	t.byName.Store(name, s)
	return func() { t.byName.CompareAndDelete(name, s) }
}

// seriesKey is the context key for a *series.
type seriesKey struct{}

// contextOf returns the context of r, with its series if the table has that.
func (t *seriesTable) contextOf(r *http.Request) context.Context {
	if name, ok := nameOfSeries(r); ok {
		if s, ok := t.byName.Load(name); ok {
			return parent.Following(context.WithValue(r.Context(), seriesKey{}, s), s.(*series).tie)
		}
	}
	return r.Context()
}

// findLineage returns the lineage of sender, which has sent the request of ctx. A series asks only until it knows.
func (g *Gateway) findLineage(ctx context.Context, n *cluster.Node, sender parent.Job) (journal.Lineage, error) {
	s, isInSeries := ctx.Value(seriesKey{}).(*series)
	if isInSeries && s.lineage.Load() != nil {
		return *s.lineage.Load(), nil
	}
	lineage, err := g.parents.Lineage(ctx, n, sender, web.Caller(ctx))
	if isInSeries && err == nil {
		s.lineage.Store(&lineage)
	}
	return lineage, err
}
