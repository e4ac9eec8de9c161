package httpapi

import (
	"context"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/internal/keys"
	"github.com/tandem-actors/tandem/internal/web"
	"github.com/tandem-actors/tandem/journal"
)

// A RunIndex finds the runs of all nodes. [*journal.RunIndex] implements it.
type RunIndex interface {
	Find(q journal.RunQuery) journal.RunList
	Output(ctx context.Context, r journal.Run) ([]byte, error)
}

// Runs lists runs of all nodes.
type Runs struct {
	Head
	journal.RunList
}

// A RunOutput is a run with the end of its output.
type RunOutput struct {
	Head
	Run    journal.Run `json:"run"`
	Output string      `json:"output" doc:"The last 32 KiB, as text. Gateways have all that is kept."`
}

func (s *Server) registerRuns(api huma.API) {
	huma.Register(api, operation("list-runs", "/v1/runs", "List runs"), s.listRuns)
	op := operation("get-run-output", "/v1/runs/{id}/output", "Show the latest output of a run", http.StatusForbidden, http.StatusNotFound, http.StatusBadGateway)
	op.Description = "This needs a token with the scope admin, or one of the run's owner with observe and call. Without tokens, only processes on the host of the registrar can do it."
	huma.Register(api, op, s.runOutput)
}

// findRuns returns the runs that q selects.
func (s *Server) findRuns(q journal.RunQuery) journal.RunList {
	if s.cfg.Runs == nil {
		return journal.RunList{Runs: []journal.Run{}}
	}
	return s.cfg.Runs.Find(q)
}

type runsInput struct {
	By     string `query:"by" maxLength:"255" doc:"Only runs of that name. alice also selects alice/bob."`
	Active bool   `query:"active" doc:"Only runs that are not over."`
	Limit  int    `query:"limit" minimum:"1" maximum:"10000" default:"100" doc:"Maximum number of runs, the newest."`
}

func (s *Server) listRuns(_ context.Context, in *runsInput) (*headed[Runs], error) {
	v := s.view()
	list := Runs{v.head(0), s.findRuns(journal.RunQuery{By: in.By, Active: in.Active, Limit: in.Limit})}
	return answerWith(v, list.Head, list), nil
}

type runInput struct {
	ID string `path:"id" format:"uuid" doc:"The whole id."`
}

func (s *Server) runOutput(ctx context.Context, in *runInput) (*headed[RunOutput], error) {
	v := s.view()
	found := s.findRuns(journal.RunQuery{ID: in.ID, Limit: 1}).Runs
	if len(found) == 0 {
		return nil, web.Problemf(http.StatusNotFound, "not-found", "no run with the id %s is known", in.ID)
	}
	answer := RunOutput{Head: v.head(0), Run: found[0]}
	if refusal := web.RequireOwner(ctx, answer.Run.By, keys.Admin); refusal != nil {
		return nil, refusal
	}
	if answer.Run.Kept {
		text, err := s.cfg.Runs.Output(ctx, answer.Run)
		if err != nil {
			return nil, web.Problemf(http.StatusBadGateway, "unreachable", "%v", err)
		}
		answer.Output = strings.ToValidUTF8(string(text), "\uFFFD")
	}
	return answerWith(v, answer.Head, answer), nil
}
