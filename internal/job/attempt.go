package job

import (
	"context"
	"errors"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job/large"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
	"github.com/tandem-actors/tandem/internal/protocol/work"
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

// tryEndpoints runs the work on the actor of p. It tries the candidate endpoints in order, until one exists.
func (r *runner) tryEndpoints(p *cluster.Portal) error {
	// Each attempt waits for the work's cleanup after a cancel, and saves its id, stack and output in r.end.
	p = WaitForCleanup(p).OnEnd(r.recordContext)
	candidates := r.work.candidates()
	// Skipping endpoints that are known to be missing saves round trips. The last one is always tried, so that the
	// caller gets the actor's own error.
	for len(candidates) > 1 && r.known.get(p, candidates[0].declared()) == knownMissing {
		candidates = candidates[1:]
	}
	return r.work.try(r.ctx, candidates, atActor{r, p}.askEndpoint, atActor{r, p}.lacksEndpoint)
}

// recordContext is called when the context of an attempt has ended.
func (r *runner) recordContext(s cluster.State) {
	r.end.Context = s.Context
	r.end.Answer = s.Failure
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

// lacksEndpoint reports whether the actor refused the last attempt with err because it has no such endpoint. If so,
// that is cached, so that later jobs skip the endpoint.
func (r atActor) lacksEndpoint(err error) bool {
	if !r.wasRefused(err, cluster.ErrNoEndpoint) {
		return false
	}
	r.known.set(r.portal, r.end.Spec.Wanted(), knownMissing)
	return true
}

// askEndpoint runs spec on the actor. The name of an endpoint does not tell whether it is a function or a streaming
// task. If the first guess is refused and the work accepts both kinds (CallFirst, OpenFirst), the other is tried.
func (r atActor) askEndpoint(spec Spec) error {
	kind := r.firstKind(&spec)
	err := r.attempt(spec, kind)
	if !r.wasRefused(err, cluster.ErrWrongKind) {
		return err
	}
	switch {
	case kind == Function && r.work.Expect == CallFirst:
		// Later jobs then skip the failing call. OpenFirst always starts with a task, so it needs no cache.
		r.known.set(r.portal, spec.Endpoint, knownTask)
		err = r.attempt(spec, Task)
	case kind == Task && r.work.Expect == OpenFirst:
		err = r.attempt(spec, Function)
	}
	return err
}

// firstKind chooses how to request spec first. Work with a Start function is handed over to become a run, which can
// outlive its client. An endpoint other than a program is opened as a streaming task if the work asks for that, or an
// earlier refusal showed it to be one. Otherwise it is called as a function.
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

// attempt sends one request to the actor that r.portal addresses, waits for its end, and records whether the work may
// have begun.
func (r atActor) attempt(spec Spec, kind Kind) (err error) {
	r.end = End{Spec: spec} // Earlier attempts were refused, so nothing of them counts.
	ctx := r.ctx
	// The optional hook may replace the context of this attempt, or veto the attempt.
	if r.work.Prepare != nil {
		var done func()
		if ctx, done, err = r.work.Prepare(ctx, Attempt{r.portal, spec, kind}); err != nil {
			return err
		}
		defer done()
		ctx = calls.Unrecorded(ctx) // It need not derive from r.ctx.
	}
	// What functions and tasks print needs a separate stream, which opens now and is drained on return.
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
		// Start turns the work into a run, which can outlive its client.
		err = r.work.Start(ctx, r.portal, spec)
	}
	if spec.Program != nil && err != nil {
		// If the pool could not store the job's files, the program did not run. That holds even with hasStarted,
		// because a pool reports the start before it takes the files.
		if failure := NotStored(r.portal, err); failure != nil {
			return failure
		}
	}
	// If a cancel raced with a refusal, nothing ran, and only the cancel is reported.
	if r.cancelRacedRefusal(ctx, &spec, err) {
		return context.Cause(ctx)
	}
	// Only a refusal that precedes any sign of a start proves that nothing ran.
	if r.hasStarted || !IsRefusal(r.portal, &spec, err) {
		r.end.MayHaveBegun = true
		r.end.Actor = r.portal.ID()
	}
	return err
}

// cancelRacedRefusal reports whether ctx has ended while the actor's refusal was on its way. Nothing has run then, and
// the refusal no longer matters.
func (r atActor) cancelRacedRefusal(ctx context.Context, spec *Spec, err error) bool {
	if r.hasStarted || ctx.Err() == nil {
		return false
	}
	// After such a race, err joins the cause of ctx with the actor's answer.
	cause, answer := splitRacedError(err)
	return errors.Is(cause, context.Cause(ctx)) && IsRefusal(r.portal, spec, answer)
}

// argument returns the argument for a function or a task. An upload is a large argument that may still be arriving from
// the client. If the actor can fetch it in pieces, which works only for functions and up to the actor's limit, the
// result is a placeholder with IsKept set. Otherwise argument waits for the whole upload.
func (r atActor) argument(ctx context.Context, spec *Spec, kind Kind) (arg value.Data, err error) {
	arg = value.Data{Bytes: r.work.Bytes, JSON: spec.Arg}
	upload := r.work.Upload
	if upload == nil {
		return arg, nil
	}
	if kind == Function && upload.Size() <= large.Limit(ctx, r.job.node, r.portal.ID()) {
		arg.IsKept = true
		return arg, nil
	}
	if arg.Bytes, err = upload.Whole(ctx); err != nil {
		// Nothing was sent, so this is a refusal. With an empty code, the code is derived from err.
		return arg, Refuse("", err)
	}
	return arg, nil
}

// callFunction calls the endpoint of spec as a function, and stores the result in r.end. With OnlyCBOR, the argument
// and the result pass through without conversion.
func (r atActor) callFunction(ctx context.Context, spec *Spec) (err error) {
	ctx = work.WithFormat(ctx, spec.Format)
	if r.work.Expect == OnlyCBOR {
		r.end.CBOR, err = cluster.Func[value.CBOR, value.CBOR](spec.Endpoint).Call(ctx, r.portal, spec.Arg)
		return err
	}
	arg, err := r.argument(ctx, spec, Function)
	if err != nil {
		return err
	}
	// The actor fetches a large argument from this process in pieces (IsKept). A large result (Download) travels
	// outside the call, too. The actor may access them only while the call lasts.
	if arg.IsKept || r.work.Download != nil {
		r.beginCall(r.portal.ID().UUID)
		// endCall also decides whether a job whose upload was partly consumed may be sent again.
		defer func() { err = r.endCall(err) }()
	}
	r.end.Result, err = cluster.Func[value.Data, value.Undecoded](spec.Endpoint).Call(ctx, r.portal, arg)
	return err
}

// openTask runs the endpoint of spec as a streaming task that is connected to the client, and stores its result in
// r.end. If the client reads slowly, the task waits for it.
func (r atActor) openTask(ctx context.Context, spec *Spec) error {
	arg, err := r.argument(ctx, spec, Task)
	if err != nil {
		return err
	}
	task := cluster.Task[value.Data, value.Undecoded, value.Data, value.Undecoded, value.Undecoded](spec.Endpoint)
	r.end.Result, err = Open(work.WithFormat(ctx, spec.Format), r.withBackpressure(), task, arg, r.serveTask)
	return err
}

// openProgram runs the program of spec, connected to the client, and stores its exit status in r.end. If the client
// reads slowly, the program waits for it.
func (r atActor) openProgram(ctx context.Context, spec *Spec) error {
	exit, err := Open(ctx, r.withBackpressure(), ExecOf(spec.Endpoint), *spec.Program, r.serveProgram)
	if err == nil {
		r.end.Exit = &exit
	}
	return err
}

// withBackpressure returns the portal for a stream. Work that writes faster than its client reads waits, and loses
// nothing.
func (r atActor) withBackpressure() *cluster.Portal {
	return r.portal.WithBuffer(cluster.Buffer{Size: r.work.Window, Overrun: cluster.OverrunBlocks})
}

type (
	taskStream    = cluster.Parent[value.Data, value.Undecoded, value.Undecoded]
	programStream = cluster.Parent[[]byte, Output, Exit]
)

func (r *runner) serveTask(ctx, reading context.Context, task *taskStream, first value.Undecoded) error {
	return r.serve(ctx, reading, &Stream{Spec: r.end.Spec, First: first, task: task})
}

func (r *runner) serveProgram(ctx, reading context.Context, program *programStream, _ cluster.None) error {
	return r.serve(ctx, reading, &Stream{Spec: r.end.Spec, program: program})
}

// serve records that the task or program s has started, and connects it to the client through Work.Serve. ctx is for
// sending. reading outlasts a cancel, so that the last output arrives.
func (r *runner) serve(ctx, reading context.Context, s *Stream) error {
	r.hasStarted = true
	// If the caller is itself a job, its pool may provide a worker for this work to avoid a deadlock. Record that the
	// work has one now.
	r.wait.Begun()
	// Other goroutines use j.started to await the end and to read the last output. r.job is nil if the caller chose the
	// actor itself.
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
