package job

import (
	"context"
	"errors"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/value"
	"github.com/tandem-actors/tandem/internal/job/large"
)

// An Attempt is one request to an actor. Each attempt is a context of its own.
type Attempt struct {
	Actor *cluster.Portal
	Spec  Spec
	Kind  Kind
}

// A Kind says how an attempt asks for the work.
type Kind int

// The kinds of attempts.
const (
	Function Kind = iota // It calls the endpoint, which does not say when it begins.
	Task                 // It opens the endpoint.
	Program              // It opens an [Exec].
	Handover             // It calls Work.Start.
)

// tryEndpoints asks the actor of p for each endpoint that may do the work, until it has one.
func (r *runner) tryEndpoints(p *cluster.Portal) error {
	p = WaitForCleanup(p).OnEnd(r.recordContext)
	candidates := r.work.candidates()
	for len(candidates) > 1 && r.known.get(p, candidates[0].declared()) == knownMissing { // The refusal of the last one is the answer.
		candidates = candidates[1:]
	}
	return r.work.try(r.ctx, candidates, atActor{r, p}.askEndpoint, atActor{r, p}.lacksEndpoint)
}

// recordContext is called when the context of an attempt has ended.
func (r *runner) recordContext(s cluster.State) {
	r.end.Context = s.Context
	r.end.Stack = stackOf(s)
	r.end.Output = outputOf(s.Failure)
}

// An atActor is a runner whose job has got to an actor.
type atActor struct {
	*runner
	portal *cluster.Portal
}

// wasRefused reports whether the last attempt, which has ended with err, was refused because of why.
func (r atActor) wasRefused(err, why error) bool {
	return !r.end.MayHaveBegun && r.portal.Refused(err, why)
}

// lacksEndpoint reports whether err says that the actor lacks the endpoint of the last attempt, and remembers that.
func (r atActor) lacksEndpoint(err error) bool {
	if !r.wasRefused(err, cluster.ErrNoEndpoint) {
		return false
	}
	r.known.set(r.portal, r.end.Spec.Wanted(), knownMissing)
	return true
}

// askEndpoint has the actor do what spec says. It makes a second attempt if the endpoint is of the other kind.
func (r atActor) askEndpoint(spec Spec) error {
	kind := r.firstKind(&spec)
	err := r.attempt(spec, kind)
	if !r.wasRefused(err, cluster.ErrWrongKind) {
		return err
	}
	switch {
	case kind == Function && r.work.Expect == CallFirst:
		r.known.set(r.portal, spec.Endpoint, knownTask)
		err = r.attempt(spec, Task)
	case kind == Task && r.work.Expect == OpenFirst:
		err = r.attempt(spec, Function)
	}
	return err
}

// firstKind returns the kind of the first attempt for spec.
func (r atActor) firstKind(spec *Spec) Kind {
	switch expect := r.work.Expect; {
	case r.work.Start != nil:
		return Handover
	case spec.Program != nil:
		return Program
	case expect == OpenFirst, expect == OnlyTask, expect == CallFirst && r.known.get(r.portal, spec.Endpoint) == knownTask:
		return Task
	}
	return Function
}

// attempt sends one request, waits for its end, and records whether the work may have begun.
func (r atActor) attempt(spec Spec, kind Kind) (err error) {
	r.end = End{Spec: spec} // Earlier attempts were refused, so nothing of them counts.
	ctx := r.ctx
	if r.work.Prepare != nil {
		var done func()
		if ctx, done, err = r.work.Prepare(ctx, Attempt{r.portal, spec, kind}); err != nil {
			return err
		}
		defer done()
	}
	if r.work.Logs != nil && (kind == Function || kind == Task) {
		defer r.watchOutput(ctx, r.portal)()
	}
	switch kind {
	case Function:
		err = r.callFunction(ctx, &spec)
	case Task:
		err = r.openTask(ctx, &spec)
	case Program:
		err = r.openProgram(ctx, &spec)
	case Handover:
		err = r.work.Start(ctx, r.portal, spec)
	}
	if spec.Program != nil && err != nil {
		if failure := NotStored(r.portal, err); failure != nil { // A pool reports the start before it takes the files.
			return failure
		}
	}
	if r.crossesRefusal(ctx, &spec, err) {
		return context.Cause(ctx)
	}
	if r.hasStarted || !IsRefusal(r.portal, &spec, err) {
		r.end.MayHaveBegun = true
		r.end.Actor = r.portal.ID()
	}
	return err
}

// crossesRefusal reports whether ctx has ended while the actor's refusal was on its way. Nothing has run then, and
// the refusal no longer matters.
func (r atActor) crossesRefusal(ctx context.Context, spec *Spec, err error) bool {
	if r.hasStarted || ctx.Err() == nil {
		return false
	}
	cause, answer := crossed(err)
	return errors.Is(cause, context.Cause(ctx)) && IsRefusal(r.portal, spec, answer)
}

// argument returns the argument for a function or a task. It waits for all of an upload, unless the actor fetches that.
func (r atActor) argument(ctx context.Context, spec *Spec, kind Kind) (arg value.Data, err error) {
	arg = value.Data{Bytes: r.work.Bytes, JSON: spec.Arg, IsPlain: r.work.IsPlain}
	upload := r.work.Upload
	if upload == nil {
		return arg, nil
	}
	if kind == Function && upload.Size() <= large.Limit(ctx, r.job.node, r.portal.ID()) {
		arg.IsKept = true
		return arg, nil
	}
	if arg.Bytes, err = upload.Whole(ctx); err != nil {
		return arg, Refuse("", err)
	}
	return arg, nil
}

func (r atActor) callFunction(ctx context.Context, spec *Spec) (err error) {
	if r.work.Expect == OnlyCBOR {
		r.end.CBOR, err = cluster.Func[value.CBOR, value.CBOR](spec.Endpoint).Call(ctx, r.portal, spec.Arg)
		return err
	}
	arg, err := r.argument(ctx, spec, Function)
	if err != nil {
		return err
	}
	if arg.IsKept || r.work.Download != nil {
		r.beginCall(r.portal.ID().UUID)
		defer func() { err = r.endCall(err) }()
	}
	r.end.Result, err = cluster.Func[value.Data, value.Undecoded](spec.Endpoint).Call(ctx, r.portal, arg)
	return err
}

func (r atActor) openTask(ctx context.Context, spec *Spec) error {
	arg, err := r.argument(ctx, spec, Task)
	if err != nil {
		return err
	}
	task := cluster.Task[value.Data, value.Undecoded, value.Data, value.Undecoded, value.Undecoded](spec.Endpoint)
	r.end.Result, err = Open(ctx, r.blocking(), task, arg, r.serveTask)
	return err
}

func (r atActor) openProgram(ctx context.Context, spec *Spec) error {
	exit, err := Open(ctx, r.blocking(), ExecOf(spec.Endpoint), *spec.Program, r.serveProgram)
	if err == nil {
		r.end.Exit = &exit
	}
	return err
}

// blocking returns the portal for a stream. Work that writes faster than its client reads waits, and loses nothing.
func (r atActor) blocking() *cluster.Portal {
	return r.portal.WithBuffer(cluster.Buffer{Size: r.work.Window, Overrun: cluster.OverrunBlocks})
}

func (r *runner) serveTask(ctx, reading context.Context, task *taskStream, first value.Undecoded) error {
	return r.serve(ctx, reading, &Stream{Spec: r.end.Spec, First: first, task: task})
}

func (r *runner) serveProgram(ctx, reading context.Context, program *programStream, _ cluster.None) error {
	return r.serve(ctx, reading, &Stream{Spec: r.end.Spec, program: program})
}

// serve hands a stream that has started to the client.
func (r *runner) serve(ctx, reading context.Context, s *Stream) error {
	r.hasStarted = true
	r.wait.Begun()
	if j := r.job; j != nil {
		j.mu.Lock()
		j.started = s
		j.mu.Unlock()
	}
	if s.Spec.NoInput {
		_ = s.Send(ctx, Input{End: true}) // It fails only if the work has ended, and the reader learns how.
	}
	return r.work.Serve(ctx, reading, s)
}
