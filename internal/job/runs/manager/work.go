package manager

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/actor/refusals"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// refusalTimeout is how long a function may take to refuse its argument. Unlike a task, a function
// does not say when it has begun. A later refusal ends a run that has started.
const refusalTimeout = 100 * time.Millisecond

// detached returns a ctx that has nothing of ctx but its trace, its baggage and its origin. A run uses it to outlive
// the request that has started it.
func detached(ctx context.Context) context.Context {
	traced := trace.ContextWithSpanContext(context.Background(), trace.SpanContextFromContext(ctx))
	if b := baggage.FromContext(ctx); b.Len() > 0 {
		traced = baggage.ContextWithBaggage(traced, b)
	}
	return work.WithOrigin(traced, work.OriginOf(ctx))
}

// A timeoutError cancels a run that has exceeded its timeout, which is the error's value.
type timeoutError time.Duration

func (e timeoutError) Error() string { return fmt.Sprintf("not done within %v", time.Duration(e)) }

// Unwrap returns [context.DeadlineExceeded].
func (timeoutError) Unwrap() error { return context.DeadlineExceeded }

// timeoutOf returns how long the work of a run may take.
func timeoutOf(s *job.Spec) time.Duration { return cmp.Or(s.Timeout, runs.DefaultTimeout) }

// timeoutCause returns a timeoutError, which with s.Kill also tells the work not to clean up.
func timeoutCause(s *job.Spec) error {
	if s.Kill {
		return cluster.Kill(timeoutError(timeoutOf(s)))
	}
	return timeoutError(timeoutOf(s))
}

// applyTimeout applies the run's timeout to r.ctx, and returns the function that releases the ctx. In a local pool, a
// helper process may enforce the timeout, and r.ctx gets none. If the node's process is suspended past the
// deadline, the pool can then still accept work that finished in time.
func (r *run) applyTimeout(s *job.Spec) (release func()) {
	if r.guard != nil && r.inGo == nil || r.waitsAtActor() {
		return func() { r.stop(nil) }
	}
	r.ctx, release = context.WithTimeoutCause(r.ctx, timeoutOf(s), timeoutCause(s))
	return release
}

// A jobClient is the client of the job of a run. It stores the output, and passes input on.
type jobClient struct {
	m *Manager
	r *run
	// pool is nil unless the actor is a pool of this node. Only these are known to say when files are stored.
	pool *pool.Pool
}

// work runs spec on the actor that p calls, and returns the answer when the work has ended. It first waits until the
// run is recorded on disk, so that a crash cannot make it run twice. A function does not report its begin, so a quick
// one is marked as begun afterwards.
func (m *Manager) work(r *run, p *cluster.Portal, spec *job.Spec) answer {
	if err := m.outbox.awaitNote(r.ctx); err != nil {
		return refused(err)
	}
	c := jobClient{m, r, m.actors.pool(p.ID().UUID)}
	f := function{p.ID().UUID, spec.Endpoint}
	expect := m.actors.endpoints.expect(f)
	if r.inGo != nil && !r.inGo.IsTask {
		expect = job.CallFirst
	}
	// The name of an endpoint does not say whether it streams (a task) or answers once (a function), so RunOn may try
	// both. These calls form one series, so that a refused try is no error in spans and metrics. endSeries sets the
	// error that these record.
	trying, endSeries := refusals.Begin(r.ctx)
	w := &job.Work{Spec: *spec, Expect: expect, Window: runs.Window, Prepare: c.prepare, Serve: c.serve}
	if m.keyedPool(r.assignment) != nil { // The worker may be on another node.
		w.Logs = func(o job.Output) { m.print(r, o) }
	}
	ended := job.RunOn(trying, m.node, p, w)
	// A refusal is no failure, because the run goes back to its client or to the queue. A queued run (r.assignment is
	// set) has no client waiting to be told of a missing endpoint, so that is recorded as an error.
	if ended.MayHaveBegun || r.assignment != nil && ended.Code == job.CodeEndpointNotFound {
		endSeries(ended.Err)
	} else {
		endSeries(nil)
	}
	if ended.MayHaveBegun && r.isFunction {
		m.begin(r)
	}
	// Remember to call this endpoint as a function at once next time. That is safe only for a pool on this node, which
	// can be asked whether the work has begun. Other functions count as begun after a short time, so a slow refusal
	// would look like a start.
	if ended.Err == nil && r.isFunction && c.pool != nil {
		m.actors.endpoints.addFunction(function{f.actor, ended.Spec.Endpoint})
	}
	a := answer{end: runs.End{Exit: ended.Exit, Stack: ended.Stack}, err: ended.Err, sent: ended.Answer, looksRefused: !ended.MayHaveBegun}
	// A program has an exit status instead of a result.
	if a.err == nil && spec.Program == nil {
		var result value.JSON
		if result, a.err = ended.JSON(); a.err == nil {
			a.end.Result = result.OrNull()
		}
		a.hasResult = true
		_, a.isBytes = ended.Result.SentBytes()
	}
	return a
}

// prepare arranges for the run of a function to be marked as running, because a function does not say when it has
// begun. It implements [job.Work].Prepare. The function gets refusalTimeout to refuse its argument. A pool on this node
// (c.pool) must also have a worker for it, which is checked repeatedly until done is called. Other actors cannot be
// asked, so the time alone decides. Tasks and programs report their begin, and need nothing here.
func (c jobClient) prepare(ctx context.Context, a job.Attempt) (_ context.Context, done func(), err error) {
	if a.Kind != job.Function {
		return ctx, func() {}, nil
	}
	c.r.isFunction = true
	c.r.closeInput() // A function takes no input.
	// The node of a Go actor reports the begin.
	if c.r.inGo != nil {
		return ctx, func() {}, nil
	}
	if c.pool == nil {
		c.m.noteTaken(c.r)
	}
	return ctx, repeatUntilBegun(refusalTimeout, c.r, func() {
		if c.pool == nil || c.pool.HasWorker(c.r.id) {
			c.m.begin(c.r)
		}
	}), nil
}

// serve is called when a task (a streaming endpoint) or a program has started. It marks the run as begun, forwards its
// input, and stores its output until the stream ends. It implements [job.Work].Serve. It sends with ctx and reads with
// reading, which outlasts a cancel, so that the last output arrives.
func (c jobClient) serve(ctx, reading context.Context, s *job.Stream) error {
	c.m.begin(c.r)
	if s.Spec.Program != nil {
		return c.storeOutput(ctx, reading, s)
	}
	// Forward input from now until the return. A task has no uploaded files to wait for, hence nil.
	defer feed(ctx, c.r, s, nil)()
	return s.CopyJSON(reading, func(v value.JSON, isFirst bool) error {
		if !isFirst || !job.IsEmpty(v) { // A task that only reports its start produces no frame.
			c.m.write(c.r, runs.Value, v.OrNull())
		}
		return nil
	})
}

// storeOutput passes the input of the run to a program, and stores what that prints. It sends with ctx and reads with
// reading, which outlasts a cancel, so that the last output arrives.
func (c jobClient) storeOutput(ctx, reading context.Context, s *job.Stream) error {
	// c.pool is set if the pool is on this node. Such a pool sends its first, empty message when uploaded files are
	// stored. Only then is the end of the input confirmed, which tells the sender that the files arrived. If stored is
	// nil, the confirmation does not wait.
	var stored chan struct{}
	markStored := func() {}
	if s.Spec.Program.Files && c.pool != nil {
		stored = make(chan struct{})
		markStored = sync.OnceFunc(func() { close(stored) })
	}
	// Forward input from now until the return.
	defer feed(ctx, c.r, s, stored)()
	// The buffers hold back an incomplete UTF-8 character, so that no frame splits one.
	var stdout, stderr job.RuneBuffer
	err := s.Copy(reading, func(o job.Message) error {
		markStored()
		c.m.write(c.r, runs.Stdout, stdout.Next(o.Stdout))
		c.m.write(c.r, runs.Stderr, stderr.Next(o.Stderr))
		return nil
	})
	c.m.write(c.r, runs.Stdout, stdout) // No more bytes will come, so write any incomplete character as it is.
	c.m.write(c.r, runs.Stderr, stderr)
	return err
}

// write adds a frame to the output of r, unless data is empty.
func (m *Manager) write(r *run, kind runs.Kind, data []byte) {
	if len(data) == 0 {
		return
	}
	r.writing.Lock()
	defer r.writing.Unlock()
	m.addFrame(r, kind, data, false)
}

// addFrame adds a frame to the output of r, and wakes the readers. isText says that a function has printed data.
// r.writing is held.
func (m *Manager) addFrame(r *run, kind runs.Kind, data []byte, isText bool) {
	// Write to disk first, so that a reader finds the frame there if the cache drops it at once.
	m.logs.writeFrame(r, kind, data, isText)
	m.mu.Lock()
	defer m.mu.Unlock()
	if r.state != over { // Stop ends a run before its work has ended. No frame may follow the end.
		m.outputs.add(r.output, kind, data, isText)
		m.tails.noteOutput()
		r.wakeReaders()
	}
}
