package remote

import (
	"context"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job"
)

// streams connects a job of a joined command with the standard streams.
type streams struct {
	*execution
	job  *job.Job
	node *cluster.Node
	note *time.Timer // Calls noteWaiting.
}

// noteWaiting tells the user if the job still waits for a worker.
func (s *streams) noteWaiting() {
	for _, w := range s.node.Internal(door.Key{}).Waiting() {
		s.noteWait(w)
	}
}

// prepare implements [job.Work].Prepare.
func (s *streams) prepare(ctx context.Context, a job.Attempt) (_ context.Context, done func(), err error) {
	s.note.Stop()
	s.begin()
	s.spec = a.Spec
	if s.InBatch && (a.Kind == job.Function || a.Kind == job.Task) { // A call does not say when it begins.
		ctx, done = s.withTimeout(ctx)
		return ctx, done, nil
	}
	return ctx, func() {}, nil
}

// connect implements [job.Work].Serve. It prints the output of the work, and sends it standard input.
func (s *streams) connect(ctx, reading context.Context, work *job.Stream) error {
	reading, stop := context.WithCancelCause(reading)
	defer stop(nil)
	if work.Spec.Program != nil {
		defer s.timeProgram(s.job.Cancel)()
		s.sendInput(ctx, work, stop)
		return work.Copy(reading, func(m job.Message) error { return s.write(m.Output) })
	}
	err := work.CopyJSON(reading, func(v value.JSON, isFirst bool) error {
		if !isFirst {
			return s.print(v, work.State().Unread > 0)
		}
		if err := s.print(v, false); err != nil {
			return err
		}
		s.sendInput(ctx, work, stop)
		return nil
	})
	if reading.Err() != nil {
		return context.Cause(reading)
	}
	return err
}

// sendInput begins to send the input to work. If that fails, it calls stop.
func (s *streams) sendInput(ctx context.Context, work *job.Stream, stop context.CancelCauseFunc) {
	if work.Spec.NoInput {
		return
	}
	from := s.source()
	feed(func() {
		err := from(func(in job.Input) error { return work.Send(ctx, in) })
		if err == nil {
			err = work.Send(ctx, job.Input{End: true})
		}
		if err == nil || ctx.Err() != nil {
			return
		}
		// An endpoint may end before it has read everything.
		if state := work.State(); !state.Returned && !state.CancelCalled {
			stop(err)
		}
	})
}
