package api

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/base/duration"
	"github.com/tandem-actors/tandem/internal/base/idtext"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/failures"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/viewer"
)

const (
	// Path is the prefix of the routes for runs.
	Path = "/v1/runs"

	// HeaderReads names the format that a client wants for the answers of runs. The default is plain.
	HeaderReads = "X-Tandem-Reads"
	// HeaderClient has the version of one of Tandem's own clients.
	HeaderClient = "X-Tandem-Client"
	// CodeNoPlain is the code of an answer that cannot be given as plain JSON.
	CodeNoPlain = "no-plain-json"

	apiVersion = "v1"
	// argumentsTimeout is how long an answer waits for the arguments of a run, if it has everything else.
	argumentsTimeout = 2 * time.Second
)

// A RunState describes one run.
type RunState struct {
	API string `json:"api" enum:"v1"`
	journal.Run
	Arguments  json.RawMessage `json:"arguments,omitempty" doc:"The argument of the endpoint, or {\"args\": [...]} for a program, if the history has it. Only for its owner and admins. Any JSON."`
	Result     json.RawMessage `json:"result,omitempty" doc:"The result of the endpoint, while it is kept, for clients that may read the output. Any JSON."`
	ResultGone bool            `json:"result_gone,omitempty" doc:"The run had a result, and neither its node nor the history has it."`
	NoPlain    string          `json:"no_plain_json,omitempty" doc:"Why the result of a Python function cannot be given as plain JSON. result_gone is then set, too."`
	Error      *runs.Failure   `json:"error,omitempty" doc:"Why a run in the state error has failed. Only for its owner and admins."`
	Stack      string          `json:"stack,omitempty" doc:"What the work has made of a cancel or a timeout: where it was, and its own error. Only for its owner and admins."`
	Canceled   *int            `json:"canceled,omitempty" doc:"Only after the cancel of a batch: how many of its runs were canceled. The other members then describe its newest run."`
	RetriedAs  identity.UUID   `json:"retried_as,omitzero" doc:"The queued run that repeats this one, which did not succeed. Only in the answer to a GET."`
	Link       string          `json:"link,omitempty" doc:"Its page in the dashboard, if the address of that is known."`
	Stopped    *runs.Work      `json:"stopped,omitempty" doc:"Only after the cancel of something that is neither a run nor a batch: what that was. The other members then describe it as a canceled run."`
	Tree       *runs.Tree      `json:"tree,omitempty" doc:"With tree=true, the state of the run and its descendants together."`
	TreeCounts
}

// TreeCounts say what a cancel has done to the descendants of its work.
type TreeCounts struct {
	Descendants int `json:"descendants,omitempty" doc:"After a cancel with tree=true: how many descendants were canceled."`
	GoOn        int `json:"go_on,omitempty" doc:"After a cancel without tree=true: how many descendants go on."`
}

// CountsOf returns the counts of s.
func CountsOf(s *runs.Stopped) TreeCounts { return TreeCounts{s.Descendants, s.GoOn} }

// StateOf returns the document for run, without its arguments, its result and its error.
func StateOf(run journal.Run) RunState { return RunState{API: apiVersion, Run: run} }

// Describe returns the document for a run that is in the state end, with all that the client of ctx may read.
func Describe(ctx context.Context, n *cluster.Node, end runs.End) RunState {
	return DescribeRecorded(ctx, n, end, nil)
}

// DescribeRecorded is [Describe] for a caller that has the record of the run. If that is nil, it asks the history.
func DescribeRecorded(ctx context.Context, n *cluster.Node, end runs.End, record *journal.RunRecord) RunState {
	state := StateOf(end.Run)
	state.Waits = runs.Client{Node: n}.WhyQueued(ctx, end.Run)
	ctx, stop := context.WithTimeout(ctx, argumentsTimeout)
	defer stop()
	if run := end.Run; run.IsOver() && run.State != journal.RunOK && !run.Call {
		state.RetriedAs, _ = runs.Client{Node: n}.RetryOf(ctx, run) // The state is right without it.
	}
	if !viewer.Of(ctx).Reads(end.Run.By) {
		return state
	}
	if record == nil {
		found, _ := runs.Client{Node: n}.Record(ctx, end.Run) // Without a registrar, the answer lacks the arguments.
		record = &found
	}
	state.AddContent(end, record)
	return state
}

// AddContent adds what only the readers of a run may see of its end and its record.
func (s *RunState) AddContent(end runs.End, record *journal.RunRecord) {
	s.Summary = record.Run.Summary
	s.Result = end.Result
	s.ResultGone = end.NoResult
	if end.Source == "" && end.Stack == "" { // Its node may not have answered.
		end = runs.RecordedEnd(end.Run, record)
	}
	if s.Error = end.Failure(); s.Error == nil {
		s.Stack = end.Stack
	}
	if json.Valid(record.Args) {
		s.Arguments = record.Args
	}
}

// Runs lists runs of the whole cluster.
type Runs struct {
	API  string      `json:"api" enum:"v1"`
	Runs []ListedRun `json:"runs" doc:"The newest first."` // It hides the field of RunList.
	journal.RunList
	Next identity.UUID `json:"next,omitzero" doc:"If there are more runs, the parameter after for the next page."`
}

// A ListedRun is a run in a list.
type ListedRun struct {
	journal.Run
	RetriedAs identity.UUID `json:"retried_as,omitzero" doc:"The queued run that repeats this one, which did not succeed, if the servers can tell."`
}

// RunsOf returns the document for list. retries maps the ids of retried runs to those of the new runs.
func RunsOf(list journal.RunList, retries map[identity.UUID]identity.UUID) Runs {
	listed := make([]ListedRun, len(list.Runs))
	for i, run := range list.Runs {
		listed[i] = ListedRun{run, retries[run.ID]}
	}
	list.Runs = nil
	return Runs{API: apiVersion, Runs: listed, RunList: list}
}

// A Filter selects runs.
type Filter struct {
	By     string `query:"by" maxLength:"255" doc:"Only runs of that name. alice also selects alice/bob."`
	Active bool   `query:"active" doc:"Only runs that are not over."`
	State  string `query:"state" maxLength:"255" doc:"Only runs in one of these states, separated by commas. failed stands for every end but ok."`
	Label  string `query:"label" maxLength:"255" doc:"Only runs with exactly this label."`
	Batch  string `query:"batch" doc:"Only runs of the batch with this UUID."`
	Tree   string `query:"tree" doc:"Only the run with this whole id, and the descendants of that run or job."`
	Since  string `query:"since" doc:"Only runs that were requested at this time or later: RFC 3339, or how long ago, like 2h."`
	Until  string `query:"until" doc:"Only runs that were requested before this time."`
	After  string `query:"after" doc:"Only runs that follow this one in the list: next of the page before."`
	Calls  bool   `query:"calls" doc:"Add the failed calls that pass the other filters. They have the member call."`
	ID     string `query:"id" maxLength:"36" doc:"Only runs with this id, or with at least these last six digits."`
	Limit  int    `query:"limit" minimum:"1" maximum:"10000" default:"100" doc:"Maximum number of runs, the newest."`

	Actor    string `query:"actor" maxLength:"4096" doc:"Only runs of the actors with this name, such as an app. entity:KIND selects all keys."`
	Endpoint string `query:"endpoint" maxLength:"255" doc:"Only runs of the endpoint or function with this name."`
}

// query returns the query that f stands for.
func (f *Filter) query() (journal.RunQuery, error) {
	q := journal.RunQuery{ID: f.ID, Calls: f.Calls, By: f.By, Active: f.Active, Label: f.Label, Limit: f.Limit, Private: true, Waits: true}
	var err error
	if q.States, err = runs.ParseStates(f.State); err != nil {
		return q, web.Problemf(http.StatusBadRequest, "invalid", "state: %v", err)
	}
	if f.ID != "" && !journal.IsID(f.ID) {
		return q, web.Problemf(http.StatusBadRequest, "invalid", "id: %q is not an id, or its last six digits", f.ID)
	}
	var wrong [5]error
	q.Batch, wrong[0] = parseID("batch", f.Batch)
	q.Before, wrong[1] = parseID("after", f.After)
	q.Since, wrong[2] = parseTime("since", f.Since)
	q.Until, wrong[3] = parseTime("until", f.Until)
	q.Tree, wrong[4] = parseID("tree", f.Tree)
	return q, cmp.Or(wrong[:]...)
}

// parseTime returns the time in the parameter of that name, or zero if text is empty.
func parseTime(name, text string) (t time.Time, err error) {
	if ago, err := duration.Parse(text); err == nil && ago >= 0 {
		return time.Now().Add(-ago), nil
	}
	// A + in a query that is not escaped arrives as a space.
	if text != "" && t.UnmarshalText([]byte(strings.ReplaceAll(text, " ", "+"))) != nil {
		return t, web.Problemf(http.StatusBadRequest, "invalid", "%s: %.40q is neither a time like 2030-01-31T18:00:00Z nor a duration like 2h", name, text)
	}
	return t, nil
}

// List lists the runs that f selects. A client without the scope observe sees only its owner's runs.
func List(ctx context.Context, n *cluster.Node, f Filter) (Runs, error) {
	if f.By == "" && web.Require(ctx, keys.Observe) != nil {
		f.By = web.Owner(ctx)
	}
	if refusal := web.RequireOwner(ctx, f.By, keys.Observe); refusal != nil {
		return Runs{}, refusal
	}
	q, err := f.query()
	if err != nil {
		return Runs{}, err
	}
	client := ClientFor(ctx, n)
	client.Endpoint = f.Endpoint
	if f.Actor != "" {
		client.Actors = actorname.SetOf(f.Actor)
	}
	list, err := client.List(ctx, q)
	if list.IsRefused { // A refusal must not look like an owner without runs.
		return Runs{}, web.Problemf(http.StatusForbidden, string(job.CodeNotAllowed), "%s", list.Doubt)
	}
	answer := RunsOf(list, failures.Client{Node: n}.Retries(ctx, list.Runs))
	if list.More && len(list.Runs) > 0 {
		answer.Next = list.Runs[len(list.Runs)-1].ID
	}
	return answer, err
}

// ClientFor returns the client by which the request of ctx looks for ids: among the work of its owner, unless it may
// observe the cluster.
func ClientFor(ctx context.Context, n *cluster.Node) runs.Client {
	if web.Require(ctx, keys.Observe) == nil {
		return runs.Client{Node: n, Me: Me(ctx)}
	}
	return runs.Client{Node: n, Owner: web.Owner(ctx), Me: Me(ctx)}
}

// Find returns the run with that id, if the client owns it or has the scope others.
func Find(ctx context.Context, n *cluster.Node, id string, others keys.Scope) (journal.Run, error) {
	return find(ctx, ClientFor(ctx, n).Find, id, others)
}

// Poll is [Find] for a client that wants only the state and the result. See [runs.Client.Poll].
func Poll(ctx context.Context, n *cluster.Node, id string, others keys.Scope) (journal.Run, error) {
	return find(ctx, ClientFor(ctx, n).Poll, id, others)
}

// AwaitEnd is [runs.Client.AwaitEnd] for the client of ctx. It returns nil unless [Find] would return the run.
func AwaitEnd(ctx context.Context, n *cluster.Node, id string, others keys.Scope) (record *journal.RunRecord) {
	_, err := find(ctx, func(ctx context.Context, id string) (journal.Run, error) {
		if run := new(identity.UUID); run.UnmarshalText([]byte(idtext.Digits(id))) == nil {
			record = ClientFor(ctx, n).AwaitEnd(ctx, *run, nil)
		}
		if record == nil {
			return journal.Run{}, cluster.ErrNotFound
		}
		return record.Run, nil
	}, id, others)
	if err != nil {
		return nil
	}
	return record
}

// FindWithCalls returns the run or failed call with that id, if the client owns it or has the scope others.
func FindWithCalls(ctx context.Context, n *cluster.Node, id string, others keys.Scope) (journal.Run, error) {
	return find(ctx, ClientFor(ctx, n).FindWithCalls, id, others)
}

// find returns the run that lookUp finds for id, if the client owns it or has the scope others.
func find(ctx context.Context, lookUp func(context.Context, string) (journal.Run, error), id string, others keys.Scope) (journal.Run, error) {
	// Refuse a client that may not even use its own runs before the lookup, which would reveal whether the run exists.
	if refusal := web.Require(ctx, others); refusal != nil && web.RequireOwner(ctx, web.Owner(ctx), others) != nil {
		return journal.Run{}, refusal
	}
	run, err := lookUp(ctx, id)
	if err != nil {
		return run, err
	}
	if refusal := web.RequireOwner(ctx, run.By, others); refusal != nil {
		return run, refusal
	}
	return run, grant.CheckReach(ctx, run.Actor.Name)
}

// StateAfter returns the document for what the client by has just stopped, and why.
func StateAfter(s runs.Stopped, by identity.ActorID, reason string) RunState {
	switch s.Kind {
	case runs.KindRun:
		return StateOf(s.Run)
	case runs.KindBatch:
		state := StateOf(s.Run)
		state.Canceled = &s.Runs
		return state
	}
	now := time.Now().UTC()
	state := StateOf(journal.Run{
		ID: s.ID, Actor: s.Actor, Endpoint: s.Endpoint, By: s.Opener.Name, Node: cmp.Or(s.Opener.Node, s.Actor.Node), Since: now, Ended: now,
		State: journal.RunCanceled, Canceller: by, Reason: cmp.Or(reason, "requested"),
	})
	state.Stopped = &s.Work
	return state
}
