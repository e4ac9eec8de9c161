package job

import (
	"context"
	"crypto/sha256"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job/large"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// DefaultEndpoint is the endpoint of a pool of programs, unless its settings name another.
const DefaultEndpoint = spread.DefaultEndpoint

// A Work is what a job does, with the functions by which it reaches its client. These run on the goroutine of
// [Job.Run].
type Work struct {
	Actor string // Any actor with this name may do the work.
	// If Spec.Endpoint is empty, it is DefaultEndpoint, or else the endpoint with the name of the actor.
	Spec
	Bytes  []byte // If not nil, this is the argument, in place of Spec.Arg.
	Expect Expect
	Window int // How many messages may be on their way to Serve. If zero, the node decides.

	// If not nil, Upload is the argument, in place of Bytes. It may still be arriving. Only [Job.Run] takes it.
	Upload *large.Value

	// NoWait refuses the work with [cluster.ErrBusy] if no worker is free.
	NoWait bool

	// Instead returns the argument for an actor that has the endpoint, but no program for Spec.Program. If it is nil,
	// only a program can do the work.
	Instead func(ctx context.Context) (value.JSON, error)
	// Waits is called if no worker is free. It must not block, and may be nil.
	Waits func(work.Waiting)
	// WhileWaiting is called before the search for a worker, and stop after the job. refuse ends that search, but no work
	// that has begun. WhileWaiting may be nil.
	WhileWaiting func(refuse context.CancelCauseFunc) (stop func())
	// Prepare is called before each attempt. It returns the ctx for it, and a function to call after it. An error ends
	// the job, which has not begun. Prepare may be nil.
	Prepare func(ctx context.Context, a Attempt) (_ context.Context, done func(), err error)
	// Serve connects the client with a task or a program that has started. It sends with ctx and reads with reading,
	// which outlasts a cancel, so that the last output arrives. An error cancels the work.
	Serve func(ctx, reading context.Context, s *Stream) error
	// Logs gets what a function or a task of a pool prints, if it is not nil. Unlike the others, it runs on a goroutine
	// of its own, which ends before Job.Run returns.
	Logs func(Output)
	// Download gets the result of a function while it arrives, if that is many bytes and comes from a pool. The End
	// then has no Result, and says whether these bytes count. Download may be nil. It runs on another goroutine, once
	// at most and before Job.Run returns, and must not block.
	Download func(*large.Value)
	// Start, unless it is nil, takes the place of Serve. It has a manager do the work on the actor of p, as a run.
	Start func(ctx context.Context, p *cluster.Portal, spec Spec) error
}

// SetID makes it safe to repeat the start of the run id. request covers the owner and all else that must be
// the same in a repetition.
func (w *Work) SetID(id identity.UUID, request queue.RequestHashes, isQueued bool) {
	w.Request, w.Aliases = request.Split()
	// The queue accepts an id only once. Runs that bypass it need an idempotency key.
	if !isQueued || w.BypassesQueue(w.Actor) {
		w.Key = sha256.Sum256([]byte(id.String()))
	}
}

// An Expect says what kind of endpoint an entrance takes. The name of an endpoint does not say whether it is a
// function, which is called, or a task, which is opened. An actor refuses the wrong way before anything runs.
type Expect int

const (
	// CallFirst takes both kinds, and tries a call unless the endpoint is known to be a task.
	CallFirst Expect = iota
	// OpenFirst takes both kinds, and knows that the endpoint is a function before it calls it.
	OpenFirst
	// OnlyTask fails with [cluster.ErrWrongKind] for a function.
	OnlyTask
	// OnlyCBOR fails with [cluster.ErrWrongKind] for a task. Spec.Arg and the result are CBOR.
	OnlyCBOR
)

// A candidate is one endpoint by which an actor may do a job.
type candidate struct {
	name      string
	isProgram bool
}

// candidates returns the endpoints that may do w, in the order in which they are tried. If w names none, these are the
// default endpoint and the one named like the actor. A request for a program falls back to the ordinary endpoint of the
// same name, which takes one JSON argument, if w.Instead can build that argument.
func (w *Work) candidates() (all []candidate) {
	names := []string{w.Endpoint}
	if w.Endpoint == "" {
		names = []string{DefaultEndpoint, w.Actor}
	}
	for _, name := range names {
		if w.Program != nil {
			all = append(all, candidate{name: name, isProgram: true})
		}
		if w.Program == nil || w.Instead != nil {
			all = append(all, candidate{name: name, isProgram: false})
		}
	}
	return all
}

// declared returns the name under which an actor declares the endpoint. Programs have a suffix, which sets them apart
// from the plain endpoint of the same name.
func (c candidate) declared() string {
	if c.isProgram {
		return string(ExecOf(c.name))
	}
	return c.name
}

// endpointNames returns the endpoints of which an actor needs one.
func (w *Work) endpointNames() (names []string) {
	for _, c := range w.candidates() {
		names = append(names, c.declared())
	}
	return names
}

// specFor returns the request of w for the endpoint c. If w asks to run a program with streamed input, but c is an
// ordinary endpoint that takes one JSON argument, w.Instead builds that. That argument includes the input, so no input
// is streamed.
func (w *Work) specFor(ctx context.Context, c candidate) (spec Spec, err error) {
	spec = w.Spec
	spec.Endpoint = c.name
	if w.Program != nil && !c.isProgram {
		spec.Program = nil
		spec.NoInput = true
		spec.Arg, err = w.Instead(ctx)
	}
	return spec, err
}

// Try calls ask for each endpoint that may do w, until the actor has one. isMissing reports whether an error of ask
// says that the actor lacks the endpoint, so that nothing has run. Try is for those who pass work on to a queue or a
// gateway, and uses the same order as [Job.Run].
func (w *Work) Try(ctx context.Context, ask func(Spec) error, isMissing func(error) bool) error {
	return w.try(ctx, w.candidates(), ask, isMissing)
}

// try calls ask with the request for each candidate endpoint, until isMissing no longer says that the actor lacks the
// endpoint. It returns the error of the last call.
func (w *Work) try(ctx context.Context, candidates []candidate, ask func(Spec) error, isMissing func(error) bool) (err error) {
	for _, c := range candidates {
		var spec Spec
		if spec, err = w.specFor(ctx, c); err != nil {
			return err
		}
		if err = ask(spec); !isMissing(err) {
			return err
		}
	}
	return err
}
