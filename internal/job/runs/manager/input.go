package manager

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

// A delivery is an Input on its way to the work.
type delivery struct {
	job.Input
	sent chan error // Gets the result of sending. It is buffered, so feed never blocks.
}

// feed starts a goroutine that sends the input of r to s. It runs until the input or the work ends, or until stop is
// called, which waits for it. If ready is not nil, the caller closes it once the uploaded files are stored. Only then
// is the end of the input confirmed to its sender.
func feed(ctx context.Context, r *run, s *job.Stream, ready <-chan struct{}) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		// With NoInput, the input has ended before the work begins, so there is nothing to send.
		for isOpen := !s.Spec.NoInput; isOpen; {
			select {
			case d := <-r.inbox:
				// Input is not stored, so taking any forbids a retry. Even its end counts, because the next attempt
				// would wait for that. But the queue tells the next attempt of an end that was announced.
				if !d.End || !r.repeatsLoss {
					r.hadInput.Store(true)
				}
				isOpen = d.deliver(ctx, s, ready)
			case <-ctx.Done():
				// Leave the input open if a retry may still take it. Senders then wait for the dispatcher's decision.
				if r.mayRetry() && !r.hadInput.Load() {
					return
				}
				isOpen = false
			}
		}
		r.closeInput()
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// noInput is the inputClosed of all runs that never take input.
var noInput = func() chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// openInput makes the channels for the input of the new run r, unless that is known to be a function.
func (r *run) openInput() {
	if r.inGo != nil && !r.inGo.IsTask && !r.assignment.isForEntity() {
		r.inputCloser.Do(func() { r.inputClosed = noInput })
		return
	}
	r.inbox, r.inputClosed = make(chan delivery), make(chan struct{})
}

// closeInput says that the work takes no more input. A run that an entity has refused may say it again at the successor.
func (r *run) closeInput() { r.inputCloser.Do(func() { close(r.inputClosed) }) }

// deliver sends one piece of input to s, confirms that on d.sent, and reports whether the work takes more. Input that
// the work did not take gets no confirmation. If ready is not nil, the end of the input is confirmed only when ready is
// closed, which tells the sender that its files are stored.
func (d delivery) deliver(ctx context.Context, s *job.Stream, ready <-chan struct{}) (isOpen bool) {
	if !d.End {
		err := s.Send(ctx, d.Input)
		if err != nil && (ctx.Err() != nil || errors.Is(err, cluster.ErrClosed)) {
			return false
		}
		d.sent <- err // An error here concerns only this message, so later ones may still be sent.
		return true
	}
	if ready == nil {
		// Confirm before sending, because the work may end as soon as its input does.
		d.sent <- nil
	}
	_ = s.Send(ctx, d.Input) // It fails only if the work has ended.
	if ready != nil && isClosedFirst(ctx, ready) {
		d.sent <- nil
	}
	return false
}

// isClosedFirst waits until c is closed or ctx is done, and reports whether c is closed.
func isClosedFirst(ctx context.Context, c <-chan struct{}) bool {
	select {
	case <-c:
	case <-ctx.Done():
	}
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// announceInput tells the queue of the first input of r, if a loss could otherwise start a run again that has read some.
// It reports whether the attempt may get in.
func (m *Manager) announceInput(ctx context.Context, r *run, in job.Input) (mayTake bool, err error) {
	if !r.repeatsLoss || r.isInputKnown.Load() {
		return true, nil
	}
	select {
	case <-r.inputClosed: // It reads nothing, so it stays repeatable.
		return false, nil
	default:
	}
	// Input that comes after the stop or the end of the attempt is for the next one, which it must not forbid.
	if r.ctx.Err() != nil || r.isCallOver.Load() {
		select {
		case <-r.inputClosed:
		case <-r.decided:
		case <-ctx.Done():
		}
		return false, context.Cause(ctx)
	}
	ctx, stop := context.WithTimeout(ctx, decisionTimeout)
	defer stop()
	mayTake, err = m.consumer.dispatcher.NoteInput(ctx, m.node.ID().Node, queue.Input{Run: r.id, Version: r.assignment.version, IsEmpty: in.End})
	if err != nil {
		const text = "%w: the run has not got the input, because the registrars must first store that it cannot start again; send it later"
		return false, fmt.Errorf(text, cluster.ErrUnreachable)
	}
	if mayTake && !in.End {
		r.isInputKnown.Store(true)
	}
	return mayTake, nil
}

// send gives input to the work of a run. It reports false if the work takes none.
func (m *Manager) send(ctx context.Context, in runs.InputRequest) (bool, error) {
	// The client may know of the run's assignment before this node does, so the lookup waits for runs on their way.
	r, err := m.findArriving(ctx, in.ID)
	if err != nil {
		return false, err
	}
	if mayTake, err := m.announceInput(ctx, r, in.Input); !mayTake {
		return false, err
	}
	m.mu.Lock()
	// Input is not stored, so the record must tell a later rerun that there was some.
	runs.NoteInput(r.record, in.Input)
	decided := r.decided
	m.mu.Unlock()
	d := delivery{in.Input, make(chan error, 1)}
	// The first round hands over d. Later rounds wait for the result, since a nil inbox blocks.
	for inbox := r.inbox; ; inbox = nil {
		select {
		case inbox <- d:
			continue
		case err := <-d.sent:
			return true, err
		case <-r.inputClosed:
		// The attempt ended, and the dispatcher decided about its retry. Without retries, the channel is nil.
		case <-decided:
		case <-ctx.Done():
			return false, context.Cause(ctx)
		}
		if len(d.sent) == 0 { // Otherwise the input was taken, and the next round returns the result.
			return false, nil
		}
	}
}
