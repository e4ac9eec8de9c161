package gateway

import (
	"context"
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/parent"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// headerParent names the job that sends a request; see package parent.
const headerParent = "X-Tandem-Parent"

// withParent returns h, but puts the parent of a request into its context.
func withParent(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if text := r.Header.Get(headerParent); text != "" {
			sender, err := parent.Parse(text)
			if err != nil {
				api.NotBegun(web.Problemf(http.StatusBadRequest, "parent", "%s: %.80q: %v", headerParent, text, err)).Write(w)
				return
			}
			r = r.WithContext(parent.With(r.Context(), sender))
		}
		h.ServeHTTP(w, r)
	})
}

// lineageTimeout is how long work that is not queued waits for the lineage of its job, before it begins without one.
const lineageTimeout = 2 * time.Second

// lineageOf returns the lineage of the job that has sent the request of ctx, if there is one. It fails only for a queued
// run, which the cancel of its tree would otherwise miss.
func (g *Gateway) lineageOf(ctx context.Context, n *cluster.Node, isQueued bool) (journal.Lineage, error) {
	if run := api.SenderOf(ctx).Parent; run != (identity.UUID{}) { // The dispatcher knows the ancestors of a run.
		return journal.Lineage("").With(run), nil
	}
	sender, ok := parent.Of(ctx)
	if !ok {
		return "", nil
	}
	if granted := grant.Of(ctx); granted != nil {
		return granted.Lineage, nil
	}
	if isQueued {
		return g.findLineage(ctx, n, sender)
	}
	ctx, stop := context.WithTimeout(ctx, lineageTimeout)
	defer stop()
	lineage, _ := g.findLineage(ctx, n, sender) // Such work needs no registrar.
	return lineage, nil
}

// findParent finds the ancestors of the work of s, if a job has sent it, and adds them to the spec of a run.
func (s *start) findParent() (err error) {
	s.lineage, err = s.g.lineageOf(s.j.Context(), s.node, s.in.mode.Queue)
	if s.in.mode.Unattended > 0 {
		s.work.Parent, s.work.Ancestors = parent.Last(s.lineage), s.lineage
	}
	return err
}
