package job

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

// This file passes input to a job from goroutines other than its own, such as those of further requests.

// A Sink sends a message to work, and waits while the work does not read. It may keep the message.
type Sink func(context.Context, Input) error

// input is the state of the input of a job.
type input struct {
	mu      sync.Mutex      // Guards stream, scope and turn.
	stream  *Stream         // nil unless input is accepted.
	scope   context.Context // Done when stream ends.
	sending sync.WaitGroup  // Counts the calls of Feed.

	turn     chan struct{} // Holds an element while a stream of bytes is sent; guards isBroken.
	isBroken bool          // Such a stream has broken off.
}

// errStreamEnded ends the sending to a stream that has ended.
var errStreamEnded = errors.New("the job has ended")

// AcceptInput lets other goroutines send input to s through [Job.Feed], until stop is called. stop interrupts the
// pending calls of Feed, and waits for them. Work.Serve must call stop before it returns.
func (j *Job) AcceptInput(ctx context.Context, s *Stream) (stop func()) {
	in := &j.input
	scope, end := context.WithCancelCause(ctx)
	in.mu.Lock()
	defer in.mu.Unlock()
	in.stream = s
	in.scope = scope
	// turn is a lock that keeps other messages from overtaking an upload.
	in.turn = make(chan struct{}, 1)
	return func() {
		in.mu.Lock()
		in.stream = nil
		in.mu.Unlock()
		end(errStreamEnded)
		in.sending.Wait()
	}
}

// TakesInput reports whether Feed can send to j.
func (j *Job) TakesInput() bool {
	j.input.mu.Lock()
	defer j.input.mu.Unlock()
	return j.input.stream != nil
}

// brokenGrace is how long work goes on after its input has broken off. A client that cancels closes its upload, too,
// and its own reason should come first.
const brokenGrace = time.Second

// Feed calls send with a function that passes input to the work of j. The context of send also ends with the work. If j
// takes no input, or no more, the error has the code [CodeNoStream].
//
// isPartial says that the messages are pieces of one upload. If send then fails, nobody knows how much arrived. So j
// gets no more input, and is canceled with the cause [Incomplete].
func (j *Job) Feed(ctx context.Context, isPartial bool, send func(context.Context, Sink) error) error {
	in := &j.input
	in.mu.Lock()
	s := in.stream
	// scope is done once j stops accepting input. j then waits for the calls that in.sending counts.
	scope := in.scope
	turn := in.turn
	if s == nil {
		in.mu.Unlock()
		return noStream("%s takes no messages: it does not stream, has not started, or has ended", j)
	}
	in.sending.Add(1)
	in.mu.Unlock()
	defer in.sending.Done()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	defer context.AfterFunc(scope, func() { stop(context.Cause(scope)) })()

	// turn is a lock. An upload holds it throughout, while whole messages only pass through it. So nothing overtakes an
	// upload, least of all the end of the input, which would make a broken upload look complete.
	select {
	case turn <- struct{}{}:
	case <-ctx.Done():
		return j.inputError(scope, s, context.Cause(ctx))
	}
	isBroken := in.isBroken
	if isPartial {
		defer func() { <-turn }()
	} else {
		<-turn
	}
	if isBroken {
		return noStream("%s takes no more input, because an earlier upload has broken off", j)
	}
	// inputError yields CodeNoStream if the work has ended, which is not the upload's fault.
	err := j.inputError(scope, s, send(ctx, s.Send))
	if isPartial && err != nil && !IsNoStream(err) {
		in.isBroken = true
		// A client that cancels also closes its upload. The delay lets the client's own reason arrive first.
		time.AfterFunc(brokenGrace, func() { j.cancel(j.Cause(Incomplete(err))) })
	}
	return err
}

// inputError returns err, or an error with the code CodeNoStream if sending to s has failed because the work or its
// input has ended. scope is done once the job stops accepting input.
func (j *Job) inputError(scope context.Context, s *Stream, err error) error {
	if err == nil {
		return nil
	}
	state := s.State()
	isWorkEnding := state.Returned || state.CancelCalled || state.Failure != nil
	if errors.Is(err, cluster.ErrClosed) || scope.Err() != nil || isWorkEnding {
		return noStream("%s takes no more messages", j)
	}
	return err
}

func noStream(format string, j *Job) error {
	return &codedError{code: CodeNoStream, err: fmt.Errorf(format, j)}
}

// IsNoStream reports whether an error of [Job.Feed] says that the job takes no more input.
func IsNoStream(err error) bool {
	e, ok := errors.AsType[*codedError](err)
	return ok && e.code == CodeNoStream
}

// Incomplete returns the cause for canceling work that has got only a part of its input, because of err.
func Incomplete(err error) error {
	return &codedError{code: CodeBody, err: errors.New("the input is incomplete: " + err.Error())}
}
