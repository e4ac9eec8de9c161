package clustertest

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/gateway/backend"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
	"github.com/tandem-actors/tandem/worker"
)

// A Job is what a handler learns from [worker.JobOf] and [worker.InfoOf] in a unit test; see [WithJob].
type Job struct {
	ID       string // If empty, it is a new one. Give two jobs the same ID to test a retry.
	Caller   string // If empty, it is "test".
	Function string
	Attempt  int // If zero, it is 1.
	Retries  int // It is at least Attempt-1.
	Tick     time.Time

	// Results and AfterErr are what [worker.Results], [worker.Result] and [worker.AfterErr] read. If both are nil, the job
	// has waited for nothing. An empty State in AfterErr means "error".
	Results  []any
	AfterErr *worker.AfterError

	_ [0]func()
}

// WithJob returns a ctx with which a test can call a handler directly, without a cluster. To cancel the job, cancel ctx.
//
// The Recorder gets the job's progress, and the requests about runs and schedules that have the new ctx, also those
// through the portal of a real node or client.
func WithJob(ctx context.Context, j Job) (context.Context, *Recorder) {
	r := new(Recorder)
	id, caller := cmp.Or(j.ID, identity.New().String()), cmp.Or(j.Caller, "test")
	a := &attempt.Attempt{
		By: caller, Number: max(1, j.Attempt), Retries: max(0, j.Retries, j.Attempt-1), Tick: j.Tick, Report: r.report,
		After: j.after(), ReadAfter: j.readAfter, Decode: value.DecodeStored,
		TestCall: &attempt.Call{ID: id, Node: "test", Caller: caller, CallerID: id, Endpoint: j.Function},
	}
	ctx = context.WithValue(ctx, attempt.Key{}, a)
	return context.WithValue(ctx, runapi.RecorderKey{}, recording{to: r}), r
}

// A Recorder notes what [cluster.Func.Queue] and [cluster.Func.Schedule] ask for, and runs nothing. It checks arguments
// and options as a real request does. It has no queue, so it also notes a duplicate. Any other request, such as a call,
// a wait or a cancel, fails with [cluster.ErrMisuse].
//
// The zero Recorder is ready for code that runs outside of jobs, such as an HTTP handler. It is safe for concurrent use.
type Recorder struct {
	mu                sync.Mutex // Guards what follows.
	queued, scheduled []Request
	reports           []worker.Progress
}

// A Request is a run or a schedule that the tested code has asked for.
type Request struct {
	ID              string // The id of the run, or the name of the schedule.
	Actor, Endpoint string
	Arg             string   // The argument, as the JSON that would be stored.
	Args            []string // In its place, the arguments of a program.
	Options         cluster.RunOptions
	// These are empty for a run.
	Cron, Timezone, Overlap string

	_ [0]func()
}

// Decode reads the argument into what pointer points to, as the handler of an actor would get it. An unknown field is
// an error, unless it is zero.
func (r Request) Decode(pointer any) error {
	if err := value.Decode(value.JSON(r.Arg).Encode(), pointer, true); err != nil {
		return fmt.Errorf("decode the argument for %s/%s: %w", r.Actor, r.Endpoint, err)
	}
	return nil
}

// Named returns a portal whose requests go to r. It stands in for that of [cluster.Node.Named].
func (r *Recorder) Named(name string) *cluster.Portal {
	return cluster.Internal(door.Key{}).Named(recording{to: r}, name)
}

// Entity returns a portal whose requests go to r. It stands in for that of [cluster.Node.Entity].
func (r *Recorder) Entity(kind, key string) *cluster.Portal {
	return cluster.Internal(door.Key{}).Entity(recording{to: r}, kind, key)
}

// Queued returns the runs that were asked for, in order.
func (r *Recorder) Queued() []Request {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.queued)
}

// Scheduled returns the schedules that were asked for, in order.
func (r *Recorder) Scheduled() []Request {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.scheduled)
}

// Reports returns all that the job has passed to [worker.Report].
func (r *Recorder) Reports() []worker.Progress {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.reports)
}

func (r *Recorder) report(p attempt.Progress) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reports = append(r.reports, worker.Progress(p))
}

// A recording is the backend of a Recorder. It is a type of its own, so that Recorder does not export its methods.
type recording struct {
	to      *Recorder
	options cluster.RunOptions
}

// For implements [runapi.Recorder].
func (b recording) For(options any) runapi.Backend {
	if o := options.(*cluster.RunOptions); o != nil {
		b.options = *o
		b.options.After = slices.Clone(o.After)
	}
	return b
}

// Try implements [runapi.Backend].
func (b recording) Try(_ context.Context, r runapi.Request) runapi.Answer {
	if r.Op != runapi.Queue && r.Op != runapi.PutSchedule {
		const text = "%s %s/%s needs a cluster, but a Recorder takes only Queue and Schedule: use clustertest.New with Options.Queue"
		return runapi.Fail(runapi.Misuse, text, r.Op, r.Actor, r.Endpoint)
	}
	if refusal := backend.Check(r); refusal != nil {
		return runapi.Answer{Failure: refusal}
	}
	noted := Request{
		ID: cmp.Or(r.Schedule, r.Run.String()), Actor: r.Actor, Endpoint: r.Endpoint, Arg: string(r.Arg), Options: b.options,
		Cron: r.Timing.Cron, Timezone: r.Timing.Timezone, Overlap: r.Timing.Overlap,
	}
	if r.Command != nil {
		for _, arg := range r.Command.Args {
			noted.Args = append(noted.Args, string(arg))
		}
	}
	b.to.mu.Lock()
	defer b.to.mu.Unlock()
	if r.Op == runapi.Queue {
		b.to.queued = append(b.to.queued, noted)
	} else {
		b.to.scheduled = append(b.to.scheduled, noted)
	}
	return runapi.Answer{Run: r.Run}
}
