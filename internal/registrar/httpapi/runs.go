package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/duration"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/viewer"
)

// A RunIndex finds the runs of all nodes. The history of a registrar implements it.
type RunIndex interface {
	Find(q journal.RunQuery) journal.RunList
	Output(ctx context.Context, r journal.Run) ([]byte, error)
}

// Runs lists runs of all nodes.
type Runs struct {
	Head
	journal.RunList
	Next identity.UUID `json:"next,omitzero" doc:"The value of after for the next page, if there is one."`
}

// A RunOutput is a run with the end of its output.
type RunOutput struct {
	Head
	Run    journal.Run `json:"run"`
	Output string      `json:"output" doc:"The last 32 KiB, as text. Gateways have all that is kept."`
	RunFailure
}

// A RunFailure says why a run has not succeeded.
type RunFailure struct {
	Error      *runs.Failure `json:"error,omitempty" doc:"The error of a run that has failed. Only for its owner and admins."`
	Incomplete string        `json:"incomplete,omitempty" doc:"Why the error may lack a part."`
}

// A RunDetails is a run with its error.
type RunDetails struct {
	Head
	Run journal.Run `json:"run"`
	RunFailure
}

// registerRuns declares the operations that list and show runs.
func (s *Server) registerRuns(api huma.API) {
	huma.Register(api, readOperation("list-runs", "/v1/runs", "List runs", http.StatusBadRequest), s.listRuns)
	op := readOperation("get-run", "/v1/runs/{id}", "Show a run, with the type and stack trace of its error", http.StatusNotFound, http.StatusBadGateway)
	op.Description = "Those who may read the output of the run also get its summary and its error. Gateways have its arguments and its result."
	huma.Register(api, op, s.getRun)
	op = readOperation("get-run-output", "/v1/runs/{id}/output", "Show the latest output of a run", http.StatusForbidden, http.StatusNotFound, http.StatusBadGateway)
	op.Description = "This needs a token with the scope admin, or one of the run's owner with observe and call. Without tokens, only processes on the host of the registrar can do it."
	huma.Register(api, op, s.runOutput)
}

// findRuns returns the runs that q selects. The list is empty if the registrar keeps no history of runs.
func (s *Server) findRuns(q journal.RunQuery) journal.RunList {
	if s.cfg.Runs == nil {
		return journal.RunList{Runs: []journal.Run{}}
	}
	return s.cfg.Runs.Find(q)
}

type runsInput struct {
	By     string `query:"by" maxLength:"255" doc:"Only runs of that name. alice also selects alice/bob."`
	Active bool   `query:"active" doc:"Only runs that are not over."`
	State  string `query:"state" maxLength:"255" doc:"Only runs in one of these states, separated by commas. failed stands for every end but ok."`
	Label  string `query:"label" maxLength:"1024" doc:"Only runs with exactly this label."`
	Batch  string `query:"batch" format:"uuid" doc:"Only runs of this batch."`
	Tree   string `query:"tree" format:"uuid" doc:"Only the run with this id, and the descendants of that run or job."`
	Since  string `query:"since" maxLength:"64" doc:"Only runs that were requested at this time or later: RFC 3339, or how long ago, like 2h."`
	Until  string `query:"until" maxLength:"64" doc:"Only runs that were requested before this time."`
	After  string `query:"after" format:"uuid" doc:"Only runs that follow this one in the list: next of the page before."`
	Calls  bool   `query:"calls" doc:"Add the failed calls that pass the other filters. They have the member call."`
	Limit  int    `query:"limit" minimum:"1" maximum:"10000" default:"100" doc:"Maximum number of runs, the newest."`
}

// query converts the parameters of the request to a query for runs. A time may be absolute, or a duration before now.
func (in *runsInput) query() (q journal.RunQuery, err error) {
	// Private asks for the summaries of runs. The API's response filter removes those that the client may not read.
	q = journal.RunQuery{Calls: in.Calls, By: in.By, Active: in.Active, Label: in.Label, Limit: in.Limit, Private: true}
	if q.States, err = runs.ParseStates(in.State); err != nil {
		return q, err
	}
	parseID := func(text string, to *identity.UUID) error {
		if text == "" {
			return nil
		}
		return to.UnmarshalText([]byte(text))
	}
	parseTime := func(text string, to *time.Time) error {
		if ago, err := duration.Parse(text); err == nil && ago >= 0 {
			*to = time.Now().Add(-ago)
			return nil
		}
		// A + in a query that is not escaped arrives as a space.
		if text != "" && to.UnmarshalText([]byte(strings.ReplaceAll(text, " ", "+"))) != nil {
			return fmt.Errorf("%q is neither a time like 2030-01-31T18:00:00Z nor a duration like 2h", text)
		}
		return nil
	}
	// The list begins with the newest run, so the page after an id has the runs from before it.
	err = cmp.Or(parseID(in.Batch, &q.Batch), parseID(in.Tree, &q.Tree), parseID(in.After, &q.Before), parseTime(in.Since, &q.Since), parseTime(in.Until, &q.Until))
	return q, err
}

// listRuns returns a page of the selected runs. If the request names a batch or tree id that both the client and
// another owner use, it lists the client's runs by default. Reasons for waiting are looked up only if the list can have
// queued runs.
func (s *Server) listRuns(ctx context.Context, in *runsInput) (*headed[Runs], error) {
	q, err := in.query()
	if err != nil {
		return nil, web.Problemf(http.StatusBadRequest, "bad-filter", "%v", err)
	}
	q.By = cmp.Or(q.By, s.ownerMeant(ctx, runs.NamedID(&q)))
	q.Waits = q.States == "" || strings.Contains(q.States, journal.RunQueued)
	v := s.currentView()
	// Staleness is the time since the listed nodes were heard from. Answers about runs leave it at zero.
	list := Runs{Head: v.headWithStaleness(0), RunList: s.findRuns(q)}
	if list.More && len(list.Runs) > 0 {
		list.Next = list.Runs[len(list.Runs)-1].ID
	}
	return answerWith(v, list.Head, list), nil
}

type runInput struct {
	ID    string `path:"id" format:"uuid" doc:"The whole id."`
	Calls bool   `query:"calls" doc:"It may also be that of a failed call."`
}

// findRun returns the run with a full id, or an error for the HTTP response. If several owners use the id, the client's
// own run is meant.
func (s *Server) findRun(ctx context.Context, in *runInput) (journal.Run, error) {
	// Private adds the run's summary, which the response filter hides from other owners. Waits adds why it is queued.
	q := journal.RunQuery{ID: in.ID, By: s.ownerMeant(ctx, in.ID), Calls: in.Calls, Limit: 1, Private: true, Waits: true}
	run, err := lookup.OnlyRun(s.findRuns(q), in.ID)
	if err != nil {
		return run, lookup.RegistrarRun.Problem(err)
	}
	return run, nil
}

// getRun returns a run. It adds the details of the run's error only for the owner and admins.
func (s *Server) getRun(ctx context.Context, in *runInput) (*headed[RunDetails], error) {
	v := s.currentView()
	run, err := s.findRun(ctx, in)
	if err != nil {
		return nil, err
	}
	// Staleness is the time since the listed nodes were heard from. Answers about runs leave it at zero.
	answer := RunDetails{Head: v.headWithStaleness(0), Run: run}
	if viewer.Of(ctx).Reads(run.By) {
		answer.RunFailure = s.failureOf(run)
	}
	return answerWith(v, answer.Head, answer), nil
}

// runOutput returns a run with the end of its output and its error. Only the run's owner and admins may read these.
func (s *Server) runOutput(ctx context.Context, in *runInput) (*headed[RunOutput], error) {
	v := s.currentView()
	run, err := s.findRun(ctx, in)
	if err != nil {
		return nil, err
	}
	// Staleness is the time since the listed nodes were heard from. Answers about runs leave it at zero.
	answer := RunOutput{Head: v.headWithStaleness(0), Run: run}
	if refusal := web.RequireOwner(ctx, answer.Run.By, keys.Admin); refusal != nil {
		return nil, refusal
	}
	text, err := s.cfg.Runs.Output(ctx, answer.Run)
	if err != nil {
		return nil, web.Problemf(http.StatusBadGateway, "unreachable", "%v", err)
	}
	answer.Output = strings.ToValidUTF8(string(text), "\uFFFD")
	answer.RunFailure = s.failureOf(run)
	return answerWith(v, answer.Head, answer), nil
}

// failureOf returns why run did not succeed. The caller must check that the client may read that.
func (s *Server) failureOf(run journal.Run) RunFailure {
	failure, incomplete := s.ui.ErrorOf(run)
	return RunFailure{failure, uncertain.Reason(incomplete)}
}

// Run returns the run with a whole id.
func (c *Client) Run(ctx context.Context, id string) (journal.Run, error) {
	details, err := get[RunDetails](ctx, c, "v1/runs/"+url.PathEscape(id), nil)
	return details.Run, err
}

// maxRunsPerPage is the highest limit that [runsInput] accepts.
const maxRunsPerPage = 10_000

// Runs returns the first runs that q selects by its owner, label, batch, tree, states and cursor. It asks for several
// pages if the limit of q exceeds that of a page.
func (c *Client) Runs(ctx context.Context, q journal.RunQuery) (Runs, error) {
	all, err := c.pageOfRuns(ctx, q)
	for wanted := q.Limit; err == nil && all.Next != (identity.UUID{}) && len(all.Runs) < wanted; {
		q.Before, q.Limit = all.Next, wanted-len(all.Runs)
		var page Runs
		page, err = c.pageOfRuns(ctx, q)
		all.Runs = append(all.Runs, page.Runs...)
		all.More, all.Next = page.More, page.Next
		all.RunList.Doubt = cmp.Or(all.RunList.Doubt, page.RunList.Doubt)
	}
	return all, err
}

func (c *Client) pageOfRuns(ctx context.Context, q journal.RunQuery) (Runs, error) {
	q.Limit = min(q.Limit, maxRunsPerPage)
	query := url.Values{"by": {q.By}, "label": {q.Label}, "state": {q.States}, "active": {strconv.FormatBool(q.Active)}, "limit": {strconv.Itoa(q.Limit)}}
	for name, id := range map[string]identity.UUID{"batch": q.Batch, "tree": q.Tree, "after": q.Before} {
		if id != (identity.UUID{}) {
			query.Set(name, id.String())
		}
	}
	return get[Runs](ctx, c, "v1/runs", query)
}

// Call returns the failed call with a whole id, and its error if the client may read that. The call is nil if the
// history has none, or cannot be asked.
func (c *Client) Call(ctx context.Context, id string) (*journal.Run, *runs.Failure) {
	details, err := get[RunDetails](ctx, c, "v1/runs/"+id, map[string][]string{"calls": {"true"}})
	if err != nil || !details.Run.Call {
		return nil, nil
	}
	return &details.Run, details.Error
}
