package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strconv"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/parent"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// This file lets a run read what it has waited for. Package worker describes the protocol.

const hintDropped = "the history keeps results for a step once that is queued, unless their pool has history: false; queue the step sooner, or raise --history-age or --history-size of the servers"

// An afterLine is one line of the answer.
type afterLine struct {
	ID       identity.UUID   `json:"id,omitzero"`
	Actor    string          `json:"actor,omitempty"`
	Endpoint string          `json:"endpoint,omitempty"`
	State    string          `json:"state,omitempty"`
	Format   string          `json:"format,omitempty"` // Of Result, for a reader of tags.
	Result   json.RawMessage `json:"result,omitempty"`
	Problem  *web.Problem    `json:"problem,omitempty"`
	End      bool            `json:"end,omitempty"`
}

// serveAfter answers with the results, or the first error, of the work for which a run has waited. The grant of a job
// names that work. A Go program names it itself, because it may read all runs of the owner anyway.
func (g *Gateway) serveAfter(w http.ResponseWriter, r *http.Request) error {
	ctx, query := r.Context(), r.URL.Query()
	n := g.node.Load()
	reader := runs.AfterReader{Client: runs.Client{Node: n, Me: api.Me(ctx)}, Cache: &g.awaited, Room: answerRoom{g.newOutput(ctx), costJSON}}
	if granted := grant.Of(ctx); granted != nil {
		reader.Awaited = granted.Awaited
	} else {
		_ = json.Unmarshal([]byte(query.Get("awaited")), &reader.Awaited) // It then stays nil.
	}
	if reader.Awaited == nil {
		return web.Problemf(http.StatusNotFound, "run-not-found", "this job has waited for no other work").WithHint("queue it with after")
	}
	from, _ := strconv.Atoi(query.Get("from")) // The default is 0.
	w.Header().Set("Content-Type", web.Lines)
	out := json.NewEncoder(w)
	out.SetEscapeHTML(false)
	wantsTags := readsTags(r.Header)
	ctx = asClient(grant.Everywhere(ctx), n)
	err := reader.Read(ctx, query.Get("part"), max(0, from), func(end runs.End) (err error) {
		run := &end.Run
		line := afterLine{ID: run.ID, Actor: run.Actor.Name, Endpoint: run.Endpoint, State: run.State, Result: end.Result, Problem: api.ProblemOf(end)}
		answers := newAnswers(ctx, n, *run, wantsTags)
		if line.Result, err = answers.convert(end.Result); err == nil && wantsTags {
			line.Format, err = answers.formatOf(end.Result)
		}
		if err != nil {
			return err
		}
		return out.Encode(line)
	})
	last := afterLine{End: true}
	if errors.Is(err, runs.ErrDropped) {
		last.Problem = web.Problemf(http.StatusGone, "result-gone", "%v", err).WithHint(hintDropped)
	} else if err != nil {
		last.Problem = api.Explain(err)
	}
	_ = out.Encode(last) // The client is gone if it fails.
	return nil
}

// awaitsUnreadable reports whether a job with narrow rights lets the run of spec wait for work that it has not started
// and cannot read: an ancestor, or the descendants of a shared run. granted is nil for other clients.
func awaitsUnreadable(granted *grant.Grant, spec *job.Spec) bool {
	if granted == nil || spec.After == (identity.UUID{}) {
		return false
	}
	own := parent.Last(granted.Lineage)
	isUnreadable := func(id identity.UUID) bool {
		isAncestor := id != own && granted.Lineage.Has(id)
		return isAncestor || spec.AfterTree && granted.IsShared(id)
	}
	return isUnreadable(spec.After) || slices.ContainsFunc(spec.AfterList, isUnreadable)
}

// awaitedKey marks the context of a request for a run whose end the client may read, but not its arguments.
type awaitedKey struct{}

// serveAwaited answers r, and returns true, if it reads a run that its job may use only because it has waited for it.
// It also refuses all else to a token that is only for that.
func (f *ForJobs) serveAwaited(all http.Handler, w http.ResponseWriter, r *http.Request) bool {
	ctx, granted := r.Context(), grant.Of(r.Context())
	if granted.Awaited == nil {
		return false
	}
	isAwaited, err := f.readsAwaited(r, granted)
	switch {
	case isAwaited: // The request now has the rights of the owner.
		all.ServeHTTP(w, r.WithContext(context.WithValue(grant.Everywhere(ctx), awaitedKey{}, true)))
	case err != nil && !granted.IsOwner:
		api.Explain(err).Write(w)
	case len(granted.Calls) == 0:
		api.NotBegun(web.Problemf(http.StatusForbidden, "scope", "this token only reads the results for which its job has waited")).Write(w)
	default:
		return false
	}
	return true
}

// readsAwaited reports whether r asks for the state or the values of a run for which its job has waited, and to which the
// job has no wider right.
func (f *ForJobs) readsAwaited(r *http.Request, granted *grant.Grant) (bool, error) {
	var id identity.UUID
	isRead := r.Method == http.MethodGet && id.UnmarshalText([]byte(r.PathValue("id"))) == nil
	wantsLogs, _ := strconv.ParseBool(r.URL.Query().Get("logs")) // The handler refuses other texts.
	if !isRead || wantsLogs || granted.HasRun(id) {
		return false, nil
	}
	ctx := r.Context()
	reader := runs.AfterReader{Client: runs.Client{Node: f.g.node.Load(), Me: api.Me(ctx)}, Awaited: granted.Awaited, Cache: &f.g.awaited}
	members, err := reader.Members(grant.Everywhere(ctx))
	if isAwaited := slices.Contains(members, id); !isAwaited || !granted.IsOwner {
		return isAwaited, err
	}
	run, err := runs.Client{Node: f.g.node.Load()}.Find(grant.Everywhere(ctx), id.String())
	return err == nil && grant.CheckReach(ctx, run.Actor.Name) != nil, err
}

// readAfterList takes a long list of runs to wait for from the start of the body of r.
func (g *Gateway) readAfterList(w http.ResponseWriter, r *http.Request, in *runInput) error {
	if in.AfterCount == "" {
		return nil
	}
	list := g.newBody(r.Context())
	defer list.Free()
	return in.ReadAfter(r, func(start *http.Request) ([]byte, error) {
		err := list.Load(w, start, g.cfg.MaxBody, costBytes)
		return list.Data, err
	})
}
