package runs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/idtext"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/journal"
)

// An Order asks [Client.Stop] to cancel what has an id.
type Order struct {
	ID     string // The whole id, or at least its last six digits.
	Reason string // It may be empty.
	Tree   bool   // Also cancel the descendants of the run or job, and wait for their ends.
	Chain  bool   // Do that for each step of its chain.

	// May returns an error unless the canceller may cancel work that was started under name. For an actor and the work
	// that it has opened, name is empty. If May is nil, everything may be canceled.
	May func(name string) error
	// Owner is set if May allows only the work of this owner. The other runs of a batch are then left alone.
	Owner string
	// SeesAll says that Owner may list the work of others. Otherwise the last digits of its ids are unknown.
	SeesAll bool
	// Local returns the job of this process that has the id, or nil. Its cancel needs no registrar. Local may be nil.
	Local func(id identity.UUID) *LocalJob

	// If MaxSilence is set, OnSilence is called once when the registrars or the node of a run hold up the cancel for
	// nearly that long. Work that cleans up on a node that answers is no silence. The error names the party, and says
	// whether the cancel is stored. The cancel goes on. OnSilence must not block.
	MaxSilence time.Duration
	OnSilence  func(error)
}

// A LocalJob is a job that this process has accepted.
type LocalJob struct {
	Work
	For        string // The name of the actor that it wants, even while it waits.
	IsCanceled bool   // It has been canceled before, or has timed out.
	// Cancel cancels the job as the order says, and waits for its end until ctx is done. See Gateway.localJob.
	Cancel func(ctx context.Context) (hasEnded bool, err error)
	// MayBeRun reports, after the job has ended, whether it may have started a run.
	MayBeRun func() bool
}

// may returns an error unless the canceller may cancel work that was started under name.
func (o *Order) may(name string) error {
	if o.May == nil {
		return nil
	}
	return o.May(name)
}

// Stop cancels the job, context, run, batch or actor that has the id of o, and waits for its end. A context is one call
// of an actor's endpoint. If ctx is done during the wait, and the cancel is known to have arrived, that is no error:
// the result has IsEnding.
//
// The error is that of the permission check o.May, or a [*journal.AmbiguousError] if several things may be meant. It
// matches [cluster.ErrNotFound] only if all nodes have denied the id, and [cluster.ErrUnreachable] if the work may go
// on. It is a [*SilentError] if the cancel was left with the registrars. With an error, the result has only its Kind,
// if that is known.
func (c Client) Stop(ctx context.Context, o Order) (Stopped, error) {
	// The canceller may not see the work of others, so a short id must match only its own.
	if !o.SeesAll {
		c.Owner = o.Owner
	}
	ctx, end := c.BeginCancel(ctx, o.Reason, "")
	defer end()
	c, unwatch := c.watched(ctx, &o)
	defer unwatch()
	// Tree also cancels all descendants. Otherwise the result only counts those that go on.
	if o.Tree || o.Chain {
		return c.stopTree(ctx, &o)
	}
	s, err := c.stopOne(ctx, &o)
	if err == nil {
		s.GoOn = c.countSurvivors(ctx, &s)
	}
	return s, err
}

// stopOne finds out what the id of o names, cancels that, and waits for its end. Descendants go on. A job of this
// process is tried first, because its cancel needs no registrar.
func (c Client) stopOne(ctx context.Context, o *Order) (Stopped, error) {
	// A kill after a cancel or a timeout cannot be carried by the job's ctx. It must go to the node of the worker.
	if j := o.localJob(); j != nil && (!c.Kill || !j.IsCanceled) {
		return c.stopLocal(ctx, o, j)
	}
	m, err := c.resolve(ctx, o)
	// The id names other running work, such as a job or an actor.
	if err == nil && m.run == nil && m.batch == nil {
		var stopped Stopped
		if stopped, err = c.stopTargets(ctx, o, m.targets); m.stored.Uncertainty == certain || !errors.Is(err, cluster.ErrNotFound) {
			return stopped, err
		}
		// The work ended just before the cancel. It may have been a run that the registrar's answer (m.stored) missed,
		// because a node or the registrar was silent, so ask again.
		m, err = c.resolveMissing(ctx, o, err, m.stored)
	}
	switch {
	case err != nil:
		return Stopped{}, err
	case m.run != nil:
		// The id may match both another owner's run and a call of the canceller. If canceling the run is not allowed,
		// the call is canceled instead.
		return c.stopRunOrOwnCall(ctx, o, *m.run)
	}
	return c.stopBatch(ctx, o, m)
}

// localJob returns the job of this process that o names by its whole id, or nil. o.Local is nil in a process that
// accepts no jobs.
func (o *Order) localJob() *LocalJob {
	id, isWhole := wholeID(o.ID)
	if !isWhole || o.Local == nil {
		return nil
	}
	return o.Local(id)
}

// mayAt returns an error unless o may cancel the work that was started under name at actor.
func (o *Order) mayAt(ctx context.Context, name, actor string) error {
	if err := o.may(name); err != nil {
		return err
	}
	return grant.CheckReach(ctx, actor)
}

// stopLocal cancels a job of this process, if o is allowed to. The job may have started a run just before it ended.
// That run would outlive the job, so it is looked up and canceled, too.
func (c Client) stopLocal(ctx context.Context, o *Order, j *LocalJob) (Stopped, error) {
	if err := o.mayAt(ctx, j.Opener.Name, j.For); err != nil {
		return Stopped{}, err
	}
	done := c.watch.awaitOther()
	hasEnded, err := j.Cancel(ctx)
	done()
	if err != nil {
		return Stopped{}, err
	}
	// Whether the job may have started a run is known only after its end. hasEnded is false if ctx was done before
	// that.
	if hasEnded && j.MayBeRun() {
		// An incomplete or missing answer of the registrars is an error here, because the run could go on unnoticed.
		switch run, err := c.startedRun(ctx, j.ID, incomplete, unanswered); {
		case run != nil:
			return c.stopStarted(ctx, o, *run)
		case err != nil:
			return Stopped{}, err
		}
	}
	return Stopped{Work: j.Work, IsEnding: !hasEnded}, nil
}

// stopTargets cancels the running work that the node's Locate found, if o is allowed to. A request, which is work
// that a node has accepted from a client, may have started a run just before the cancel arrived. That run is looked up
// and canceled, too. If the cancel arrived but the wait for the end failed, the result has IsEnding.
func (c Client) stopTargets(ctx context.Context, o *Order, targets []journal.Target) (Stopped, error) {
	// All targets matched the same id, so the first tells its kind and its whole form.
	w := workOf(targets[0], o.ID)
	if err := c.mayStop(ctx, o, targets); err != nil {
		return Stopped{}, err
	}
	done := c.watch.awaitOther()
	stopped, err := c.Node.StopID(ctx, w.ID.String(), c.cause(o.Reason))
	done()
	if w.Kind == KindRequest {
		hasEnded := err == nil || errors.Is(err, cluster.ErrNotFound)
		// The lookup fails if its answer stays uncertain in one of these ways. A silent node is never among them,
		// because a canceled request that waits for such a node has the registrars deliver the cancel later.
		var unacceptable []uncertainty
		// If the request ended while it still waited, a registrar must answer the lookup, or its run could go on
		// unnoticed. A request with an Endpoint was already doing its work directly, and starts no run.
		if hasEnded && targets[0].Endpoint == "" {
			unacceptable = []uncertainty{unanswered}
		}
		switch run, err := c.startedRun(ctx, w.ID, unacceptable...); {
		case run != nil:
			return c.stopStarted(ctx, o, *run)
		case err != nil:
			return Stopped{}, err
		}
	}
	// The cancel reached nothing, and err says why.
	if len(stopped) == 0 {
		return Stopped{}, err
	}
	return Stopped{Work: workOf(stopped[0], o.ID), IsEnding: err != nil}, nil
}

// mayStop returns an error unless o may cancel all targets. Permission for the empty name covers everything. Without
// it, each target must be a job of a permitted owner, and not a call that an actor made. The Opener of a target is its
// caller.
func (c Client) mayStop(ctx context.Context, o *Order, targets []journal.Target) error {
	refusal := o.may("")
	if refusal == nil {
		return nil
	}
	for _, t := range targets {
		if err := o.may(t.Opener.Name); err != nil {
			return err
		}
		// If the order names the job by its own id, the check of the owner's name is enough.
		id := job.ID(t.Opener, t.Context)
		if idtext.EndsWith(id, o.ID) {
			continue
		}
		// The order names a single call (t.Context), whose caller may be an actor that has the same name as the owner.
		// Look up the caller's id to find out.
		openers, err := c.Node.Internal(door.Key{}).Locate(ctx, id.String())
		if err != nil {
			return err
		}
		// A target without an opener is an actor.
		if openers[0].Opener.IsZero() {
			return refusal
		}
	}
	return c.CheckReachOfTargets(ctx, targets...)
}

// startedRun returns the run that the request id started just before its cancel arrived, or nil. Such a run has the id
// of its request. The first lookup is brief. If its answer is uncertain in one of the unacceptable ways, startedRun
// asks again for a moment, and then fails.
func (c Client) startedRun(ctx context.Context, id identity.UUID, unacceptable ...uncertainty) (run *journal.Run, err error) {
	o := &Order{ID: id.String()}
	brief, stop := context.WithTimeout(ctx, briefSearch)
	defer stop()
	a := c.lookUp(brief, o)
	for begun := time.Now(); slices.Contains(unacceptable, a.Uncertainty); a = c.lookUp(ctx, o) {
		if time.Since(begun) >= findTimeout || sleep.For(ctx, findPause) != nil {
			return nil, fmt.Errorf("request %s has ended, but may have started a run: %w", journal.Short(id), a.err())
		}
	}
	if len(a.Runs) > 0 {
		run = &a.Runs[0]
	}
	return run, nil
}

// stopStarted cancels the run that a request started just before o canceled that request. The request may have passed
// the cancel on, so a run that is canceled already still counts as stopped by o.
func (c Client) stopStarted(ctx context.Context, o *Order, run journal.Run) (Stopped, error) {
	s, err := c.stopRun(ctx, o, run)
	s.HadEnded = s.HadEnded && s.Run.State != journal.RunCanceled
	return s, err
}

// stopRun cancels run, if o is allowed to, and waits for its end. If ctx times out first, the result depends on how far
// the cancel got. A run that is still queued may yet begin, so that is an error. Work that is known to be canceled is
// reported with IsEnding. Otherwise the registrars are asked to deliver the cancel when the run's node answers again,
// and the error is a [*SilentError].
func (c Client) stopRun(ctx context.Context, o *Order, run journal.Run) (Stopped, error) {
	s := Stopped{Work: Work{Kind: KindRun}}
	if err := o.mayAt(ctx, run.By, run.Actor.Name); err != nil {
		return s, err
	}
	request := Cancellation{ID: run.ID, Reason: o.Reason, Kill: c.Kill}
	now, err := c.CancelAs(ctx, run, request)
	if overdue, ok := errors.AsType[*OverdueError](err); ok {
		return Stopped{Work: Work{Kind: KindRun, ID: run.ID}, Run: now, IsEnding: true, Overdue: overdue}, nil
	}
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) && !errors.As(err, new(*SilentError)) {
		if IsInQueue(&now) {
			return s, markUnreachable(fmt.Errorf("run %s may still begin: the registrars have not confirmed its cancel: %w", journal.Short(run.ID), err))
		}
		if !c.isEnding(ctx, o, now) {
			_, queueErr := c.sendQueueCancel(context.WithoutCancel(ctx), request.forRegistrars()) // This tells whether it is stored.
			return s, &SilentError{What: "run " + journal.Short(run.ID), Node: now.Node, Err: queueErr}
		}
		s.IsEnding = true
	} else if err != nil {
		return s, err
	}
	s.ID = run.ID
	s.Run = now
	// HadEnded says that the cancel had no effect. A run that timed out may have been cleaning up until this cancel.
	endedByItself := now.IsOver() && now.State != journal.RunCanceled && now.State != journal.RunDeadline
	s.HadEnded = run.IsOver() || endedByItself
	return s, nil
}

// confirmTimeout is how long the node of a run gets to confirm a cancel, after the wait for its end has timed out.
const confirmTimeout = time.Second

// isEnding reports whether the work of run is known to be canceled, after the wait for its end timed out. The run's
// node answers a cancel only when the work has ended, so the timeout proves nothing. isEnding therefore cancels the
// work directly, which shows whether the cancel arrives.
func (c Client) isEnding(ctx context.Context, o *Order, run journal.Run) bool {
	// A node that does not answer can confirm nothing.
	if run.IsSilent() {
		return false
	}
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), confirmTimeout)
	defer stop()
	if stopped, _ := c.StopWork(ctx, run, c.Node.StopID, c.cause(o.Reason)); len(stopped) > 0 {
		return true
	}
	// No work was reached, perhaps because it has just ended. A run that only counts as lost (in doubt) may go on.
	now := c.lookUp(ctx, &Order{ID: run.ID.String()}).Runs
	return len(now) > 0 && now[0].IsOver() && !IsInDoubt(&now[0])
}

// stopBatch cancels the batch in m, if o is allowed to. If a command is still adding runs, stopBatch stops that
// command, and cancels the batch again to catch its last additions. The result has the final state of the newest run,
// and it is an error if that run is not known to be over.
func (c Client) stopBatch(ctx context.Context, o *Order, m meaning) (Stopped, error) {
	failed := Stopped{Work: Work{Kind: KindBatch}}
	// m.batch is the newest run of the batch, and m.targets is running work with the batch's id.
	if err := o.may(m.batch.By); err != nil {
		return failed, err
	}
	id := m.batch.Batch
	if err := c.CheckReach(ctx, journal.RunQuery{Batch: id}); err != nil {
		return failed, err
	}
	canceled, err := c.CancelBatch(ctx, id, o.Owner, o.Reason)
	// A request with the id of the batch is the command that still adds runs to it. It may have another owner than the
	// newest run, so it needs its own permission check.
	isAdding := len(m.targets) > 0 && c.mayStop(grant.Everywhere(ctx), o, m.targets) == nil
	if isAdding {
		done := c.watch.awaitOther()
		_, stopErr := c.Node.StopID(ctx, id.String(), c.cause(o.Reason))
		done()
		if stopErr != nil && !errors.Is(stopErr, cluster.ErrNotFound) {
			return failed, stopErr
		}
		var more int
		more, err = c.CancelBatch(ctx, id, o.Owner, o.Reason)
		canceled += more
	}
	if overdue, ok := errors.AsType[*OverdueError](err); ok {
		return Stopped{Work: Work{Kind: KindBatch, ID: id}, Run: *m.batch, Runs: canceled, IsEnding: true, Overdue: overdue}, nil
	}
	if errors.Is(err, context.DeadlineExceeded) { // Nodes answer only when their runs have ended.
		err = markUnreachable(fmt.Errorf("not all runs of batch %s are known to have ended: %w", journal.Short(id), err))
	}
	if err != nil {
		return failed, err
	}
	s := Stopped{Work: Work{Kind: KindBatch, ID: id}, Run: *m.batch, Runs: canceled, HadEnded: canceled == 0 && !isAdding}
	if ended, err := c.Cancel(ctx, s.Run, o.Reason); err == nil { // The run is over, so this only returns how.
		s.Run = ended
	} else if stored := c.lookUp(ctx, &Order{ID: s.Run.ID.String()}).Runs; len(stored) > 0 { // Its node has gone meanwhile.
		s.Run = stored[0]
	}
	if !s.Run.IsOver() {
		const text = "batch %s is canceled, but the registrars have not confirmed the end of run %s; cancel again later"
		return failed, &refusalError{fmt.Sprintf(text, journal.Short(id), journal.Short(s.Run.ID)), cluster.ErrUnreachable}
	}
	return s, nil
}

// markUnreachable marks a timeout after which work may go on.
func markUnreachable(err error) error {
	return &refusalError{err.Error(), errors.Join(err, cluster.ErrUnreachable)}
}

// The kinds of [Work].
const (
	KindJob     = "job"     // A job that runs.
	KindRequest = "request" // A job that waits for a worker, or all jobs of a command with a list.
	KindContext = "context" // One attempt of a job, or other work that was named by its context.
	KindActor   = "actor"
	KindRun     = "run"
	KindBatch   = "batch" // The runs of a batch.
)

// Work is what an id stands for.
type Work struct {
	Kind     string           `json:"kind" enum:"job,request,context,actor,run,batch" doc:"job: a job that runs. request: a job that waits, or all jobs of a command with a list. context: one attempt of a job."`
	ID       identity.UUID    `json:"id" doc:"The whole id."`
	Actor    identity.ActorID `json:"actor,omitzero" doc:"The actor, or the one that does the work. A gateway knows only the name of the actor of its own job."`
	Endpoint string           `json:"endpoint,omitempty"`
	Opener   identity.ActorID `json:"opener,omitzero" doc:"Who has started a job, a request or a context."`
}

// workOf describes the running work t, which a search for id has found. A context is one call of an actor's endpoint,
// and its opener is the caller. A target without a context is a request that a node accepted, or else an actor. A
// target with a context is one attempt of a job. It stands for that attempt if id matches the context, and otherwise
// for the job, whose id is that of the opener.
func workOf(t journal.Target, id string) Work {
	switch {
	case t.IsRequest():
		return Work{Kind: KindRequest, ID: t.Opener.UUID, Opener: t.Opener}
	case t.Context == (identity.UUID{}):
		return Work{Kind: KindActor, ID: t.Actor.UUID, Actor: t.Actor}
	case idtext.EndsWith(t.Context, id):
		return Work{Kind: KindContext, ID: t.Context, Actor: t.Actor, Endpoint: t.Endpoint, Opener: t.Opener}
	}
	return Work{Kind: KindJob, ID: t.Opener.UUID, Actor: t.Actor, Endpoint: t.Endpoint, Opener: t.Opener}
}

// Stopped is the result of [Client.Stop].
type Stopped struct {
	Work
	Run      journal.Run // The run, or the newest run of the batch, after the cancel.
	Runs     int         // How many runs of the batch were canceled.
	HadEnded bool        // The run or the batch has ended without this cancel.
	IsEnding bool        // The work is canceled, and has not ended yet.

	Overdue *OverdueError // With IsEnding, a run that is still open because of its Go handler, or nil.

	Descendants int // How many of them an order with Tree has canceled.
	GoOn        int // How many go on after another order, as far as that is known.
}

// String says in one line what was stopped, for people. Names and reasons in it may contain control characters.
func (s Stopped) String() string {
	// Actors that are started for a key have internal names like "entity:KIND:KEY". Show them as users know them.
	text := actorname.InText(s.describe())
	switch {
	case s.Descendants == 1:
		return text + "; canceled 1 descendant"
	case s.Descendants > 1:
		return fmt.Sprintf("%s; canceled %d descendants", text, s.Descendants)
	case s.GoOn == 1:
		return text + "; 1 descendant goes on, unless you cancel the tree"
	case s.GoOn > 1:
		return fmt.Sprintf("%s; %d descendants go on, unless you cancel the tree", text, s.GoOn)
	}
	return text
}

// describe says what was stopped and how it has ended, without its descendants. A context is one call of an actor's
// endpoint, and Opener is the caller.
func (s Stopped) describe() string {
	if s.Overdue != nil {
		return s.Overdue.Error()
	}
	id := journal.Short(s.ID)
	switch s.Kind {
	case KindActor:
		return "canceled " + s.Actor.String()
	case KindContext:
		return "canceled " + journal.Target{Actor: s.Actor, Context: s.ID, Endpoint: s.Endpoint, Opener: s.Opener}.String()
	case KindRun:
		return "run " + id + " " + verdictOf(&s.Run)
	case KindBatch:
		return describeBatch(id, s.Runs)
	}
	return fmt.Sprintf("canceled %s %s of %v", s.Kind, id, s.Opener)
}

// NotFound returns the error for a route that cancels only what runs, if s has HadEnded. It matches
// [cluster.ErrNotFound].
func (s Stopped) NotFound() error {
	return &refusalError{fmt.Sprintf("nothing that runs has the id %v: %v", s.ID, s), cluster.ErrNotFound}
}

// verdictOf says how a run has ended that somebody wanted to cancel.
func verdictOf(run *journal.Run) string {
	switch {
	// The cancel has arrived, and the work is still ending.
	case !run.IsOver():
		return "is canceled"
	case run.State == journal.RunCanceled:
		return run.Verdict()
	// A run that timed out may have been cleaning up until now, so the text does not claim that it had ended.
	case run.State == journal.RunDeadline && run.Reason != "":
		return "had timed out already: " + run.Reason
	}
	return "had ended already: " + run.Verdict()
}

// describeBatch says for people how many runs of a batch were canceled.
func describeBatch(id string, canceled int) string {
	switch canceled {
	case 0:
		return "batch " + id + " had ended already"
	case 1:
		return "canceled 1 run of batch " + id
	}
	return fmt.Sprintf("canceled %d runs of batch %s", canceled, id)
}

// wholeID returns the UUID of which id has all digits.
func wholeID(id string) (whole identity.UUID, ok bool) {
	err := whole.UnmarshalText([]byte(idtext.Digits(id)))
	return whole, err == nil && whole != identity.UUID{}
}
