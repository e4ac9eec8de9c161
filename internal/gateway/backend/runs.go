package backend

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
)

// queue adds the run under the id that the caller has made, so another try adds no second one.
func (t *try) queue(ctx context.Context) (a runapi.Answer, err error) {
	spec, wrong := t.runSpec()
	if wrong != nil {
		return runapi.Fail(runapi.Misuse, "RunOptions: %v", wrong), nil
	}
	run, err := t.start(ctx, spec)
	if hasCode(err, "invalid") {
		if _, badID := queue.ParseID(t.Run.String()); badID != nil { // The server makes the same check.
			return runapi.Fail(runapi.Misuse, "the server refuses the id of the run: %q: %v", t.Run, badID), nil
		}
	}
	a.Run = run.ID
	return a, err
}

// start sends the request that queues the run.
func (t *try) start(ctx context.Context, spec job.Spec) (journal.Run, error) {
	if t.local != nil {
		return t.local.Queue(ctx, client.NewRun(t.Sender, t.Actor, t.Run, t.key(), spec))
	}
	return t.gw.QueueAs(ctx, t.Actor, t.Run, spec)
}

// runSpec returns the work of the request with its options. It checks those, because a gateway's errors name headers.
func (t *try) runSpec() (spec job.Spec, err error) {
	spec = t.spec()
	spec.Unattended = runs.Forever
	spec.Options, err = t.Options.Parse()
	return spec, err
}

// find returns the state of the run. It first asks for a list, which has neither the argument nor the result.
func (t *try) find(ctx context.Context) (a runapi.Answer, err error) {
	list, err := t.gw.Runs(ctx, journal.RunQuery{ID: t.Run.String(), Limit: 1})
	mayList := err == nil
	if !mayList && !hasCode(err, codeScope) { // The token of a job can ask only by id.
		return a, err
	}
	if len(list.Runs) == 0 { // Only this request tells whether the run may exist all the same.
		list.Runs = make([]journal.Run, 1)
		list.Runs[0], err = t.gw.Run(ctx, t.Run.String())
	}
	isOfOther := mayList && hasCode(err, codeScope)
	if err != nil && !isOfOther && !hasCode(err, codeRunNotFound) {
		return a, err
	}
	run := &list.Runs[0]
	if err != nil || !t.isFor(run.By, run.Actor.Name, run.Endpoint) {
		return runapi.Fail(runapi.NotFound, "the history has no run %v of this owner for %s/%s; see its runs with: tandem runs", t.Run, t.Actor, t.Endpoint), nil
	}
	return runapi.Answer{Run: run.ID, Runs: []runapi.Run{plainRun(run)}}, nil
}

// awaitState returns the state of the run when that has ended, or the time of this try is up.
func (t *try) awaitState(ctx context.Context) (api.RunState, error) {
	if t.local == nil {
		return t.gw.Await(ctx, t.Run, t.Poll, false)
	}
	begun := time.Now()
	polling, stop := context.WithTimeout(context.Background(), t.Poll)
	defer stop()
	state, err := t.local.Await(ctx, api.Wait{Sender: t.Sender, Run: t.Run}, polling.Done())
	if err != nil || state.ID == t.Run {
		return state, err
	}
	// The way to the run's node can outlast ctx, so it needs a request that its client can leave.
	ctx = client.WithHeader(api.WithSender(ctx, t.Sender), t.header(ctx))
	return t.gw.Await(ctx, t.Run, max(0, t.Poll-time.Since(begun)).Truncate(time.Millisecond), false)
}

func (t *try) wait(ctx context.Context) (a runapi.Answer, err error) {
	state, err := t.awaitState(ctx)
	if err != nil || !state.IsOver() {
		return runapi.Answer{IsOpen: true}, err
	}
	if t.IsProgram && !state.Begun.IsZero() && state.State != journal.RunLost {
		return t.outputOf(ctx, &state)
	}
	return answerFor(t.Run, &state), nil
}

// answerFor returns the answer to a wait for the run that has ended with state, apart from the output of a program.
func answerFor(run identity.UUID, state *api.RunState) runapi.Answer {
	if state.State == journal.RunOK && state.NoPlain != "" {
		a := runapi.Fail(runapi.Misuse, "%s", state.NoPlain)
		a.Failure.Type = runapi.TypeNoPlain
		return a
	}
	if state.State == journal.RunOK && state.ResultGone {
		return runapi.Fail(runapi.NotFound, "the run %v has succeeded, but its result is no longer kept: store large results elsewhere, and return their address", run)
	}
	return runapi.Answer{Result: state.Result, Failure: failureOfRun(state)}
}

// waitTree waits for the end of the tree. If the root has succeeded, the failure is that of the newest run that has not.
func (t *try) waitTree(ctx context.Context) (a runapi.Answer, err error) {
	state, err := t.gw.Await(ctx, t.Run, t.Poll, true)
	if err != nil || state.Tree == nil || !state.Tree.Over {
		return runapi.Answer{IsOpen: true}, err
	}
	if state.State == journal.RunOK && state.Tree.Failed > 0 {
		failed, err := t.gw.Runs(ctx, journal.RunQuery{Tree: t.Run, States: "failed", Limit: 1})
		if hasCode(err, codeScope) { // The token of a job cannot list them.
			a = runapi.Fail(runapi.Failed, "%d runs in the tree of %v have not succeeded", state.Tree.Failed, t.Run)
			a.Failure.Source = state.Actor
			return a, nil
		}
		if err != nil || len(failed.Runs) == 0 { // This registrar is behind.
			return runapi.Answer{IsOpen: true}, err
		}
		if state, err = t.gw.Await(ctx, failed.Runs[0].ID, 0, false); err != nil {
			return a, err
		}
	}
	return runapi.Answer{IsOpen: !state.IsOver(), Failure: failureOfRun(&state)}, nil
}

func (t *try) tree(ctx context.Context) (a runapi.Answer, err error) {
	// The root comes first: if it has ended, the list then has all its children.
	if a, err = t.find(ctx); err != nil || a.Failure != nil {
		return a, err
	}
	list, err := t.gw.Runs(ctx, journal.RunQuery{Tree: t.Run, Limit: math.MaxInt32})
	if err == nil && list.Doubt != "" {
		return runapi.Outage(false, "runs may be missing: %s", list.Doubt), nil
	}
	for _, run := range slices.Backward(list.Runs) {
		if run.ID != t.Run {
			a.Runs = append(a.Runs, plainRun(&run))
		}
	}
	return a, err
}

// listPage is how many runs one try of a list reads. They must fit into a message between nodes.
const listPage = 200

// list returns the endpoint's runs in one page of its owner's runs. That may be none, even if further pages have some.
// It does not let the gateway select the endpoint, because that search could outlast a try.
func (t *try) list(ctx context.Context) (a runapi.Answer, err error) {
	q := journal.RunQuery{By: t.Owner, Label: t.Options.Label, States: t.States, Limit: listPage}
	if t.Cursor != "" && q.Before.UnmarshalText([]byte(t.Cursor)) != nil {
		return runapi.Fail(runapi.Misuse, "%.40q is no cursor of a list", t.Cursor), nil
	}
	list, err := t.gw.Runs(ctx, q)
	switch {
	case err != nil:
		return a, err
	case list.Doubt != "":
		return runapi.Outage(false, "runs may be missing: %s", list.Doubt), nil
	}
	for _, run := range list.Runs {
		if t.isFor(run.By, run.Actor.Name, run.Endpoint) {
			a.Runs = append(a.Runs, plainRun(&run))
		}
	}
	if list.More && len(list.Runs) > 0 {
		a.Cursor = list.Runs[len(list.Runs)-1].ID.String()
	}
	return a, nil
}

func plainRun(r *journal.Run) runapi.Run {
	plain := runapi.Run{
		ID: r.ID, Parent: r.Parent, Actor: r.Actor.Name, Endpoint: strings.TrimSuffix(r.Endpoint, spread.ProgramSuffix), Label: r.Label,
		State: r.State, Reason: r.Reason, Canceller: r.Canceller, Attempt: max(1, r.Attempt), Queued: r.Since, Begun: r.Begun, Ended: r.Ended,
	}
	if r.Progress != nil {
		plain.Progress = runapi.Progress(*r.Progress)
	}
	return plain
}

// failureOfRun returns how a run has ended, or nil if it has succeeded or is still open.
func failureOfRun(s *api.RunState) *runapi.Failure {
	if s.State == journal.RunOK || !s.IsOver() {
		return nil
	}
	f := &runapi.Failure{Kind: runapi.Failed, Text: s.Reason, Source: s.Actor, Canceller: s.Canceller, Stack: s.Stack}
	if s.Actor.IsZero() { // It has ended in the queue.
		f.Source = parseActor(s.Actor.Name)
	}
	switch s.State {
	case journal.RunCanceled:
		f.Kind, f.IsIndirect = runapi.Canceled, s.Drained
	case journal.RunDeadline:
		f.Kind, f.Text = runapi.Deadline, fmt.Sprintf("the run %v was not done in time: %s", s.ID, s.Reason)
	case journal.RunLost:
		f.Kind, f.Text = runapi.Lost, fmt.Sprintf("the run %v is lost: %s", s.ID, s.Reason)
		f.Source.Node = cmp.Or(s.Actor.Node, s.Node)
	}
	if e := s.Error; e != nil {
		f.Type, f.Stack = e.Type, e.Stack
		if e.Source != "" && e.Source != s.Actor.String() {
			f.Source = parseActor(e.Source)
		}
		f.Text = strings.TrimPrefix(e.Message, f.Source.String()+": ")
	}
	return f
}

// parseActor returns the actor NAME@NODE, which is all that a problem says about it. An actor without a UUID would count as
// nobody, so it gets one from its names.
func parseActor(text string) identity.ActorID {
	sum := sha256.Sum256([]byte(text))
	id := identity.ActorID{Name: text, UUID: identity.UUID(sum[:])}
	if i := strings.LastIndexByte(text, '@'); i > 0 {
		id.Name, id.Node.Name = text[:i], text[i+1:]
	}
	return id
}
