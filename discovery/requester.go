package discovery

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// A requester sends requests over a bus, and repeats them until one is answered. Earlier tries stay open, so a
// late answer to the first one still counts. Timeouts grow with the measured round-trip time. A requester is safe
// for concurrent use.
type requester struct {
	Bus       Bus
	Subjects  subjects
	roundTrip atomic.Int64 // estimated round-trip time in nanoseconds
}

// maxSlack is the most that a slow round trip adds to a timeout.
const maxSlack = time.Second

// RoundTrip returns the estimated round-trip time, which errs on the high side.
func (r *requester) RoundTrip() time.Duration { return time.Duration(r.roundTrip.Load()) }

// RecordRoundTrip updates the estimated round-trip time. The estimate rises at once but falls gradually, because
// a timeout that is too short makes live nodes look dead.
func (r *requester) RecordRoundTrip(d time.Duration) {
	old := r.RoundTrip()
	if d < old {
		d = old - (old-d)/8
	}
	r.roundTrip.Store(int64(d)) // Losing one of two concurrent samples does no harm.
}

// Timeout returns the total time to wait for the given number of tries, with slack for slow round trips.
func (r *requester) Timeout(wait time.Duration, tries int) time.Duration {
	return time.Duration(tries)*wait + min(2*r.RoundTrip(), maxSlack)
}

var errSilentBus = errors.New("no answer over a silent bus")

// Probe asks a node for its head and whether it has the actor. After a timeout, Probe checks its own connection,
// because a bus may take seconds to notice that it is dead. A timeout is evidence against the node only if the
// connection works. actor is zero if only the node matters. The error matches [fault.ErrUnreachable] if the node does
// not answer or does not subscribe.
func (r *requester) Probe(ctx context.Context, node, actor identity.UUID, tries int) (*message, error) {
	begun := time.Now()
	answer, err := r.Request(ctx, r.Subjects.Probe(node), &message{Kind: kindProbe, Node: node, Actor: actor}, probeWait, tries)
	if isNoAnswer(err) {
		ctx, stop := context.WithTimeout(ctx, r.Timeout(probeWait, 1))
		defer stop()
		if lost := r.Bus.Flush(ctx); lost != nil {
			return nil, fmt.Errorf("probe %v: %w: %w", node, errSilentBus, lost)
		}
	}
	if err == nil && (answer.Kind != kindAlive || answer.Update.Head.Node.UUID != node) {
		return nil, fmt.Errorf("probe %v: another node answered", node)
	}
	if err == nil {
		// Only probes are measured: nodes answer at once, while registrars may postpone a query.
		r.RecordRoundTrip(time.Since(begun))
	}
	return answer, err
}

// Request sends q up to tries times, wait apart, and returns the first answer. Without one, the error is
// [fault.ErrUnreachable]. If the bus is down, perhaps because its broker is being replaced, Request waits for it
// and starts over. That wait lasts as long as the tries would, but at most reconnectWait.
func (r *requester) Request(ctx context.Context, subject string, q *message, wait time.Duration, tries int) (*message, error) {
	data, deadline := q.Encode(), time.Now().Add(min(time.Duration(tries)*wait, reconnectWait))
	var failed error
	// Each pass makes all tries. Another pass follows only if the bus failed and works again, so tries also bounds
	// the number of passes.
	for range tries {
		answer, err := r.repeat(ctx, subject, data, wait, tries)
		switch {
		case err == nil:
			return decodeMessage(answer)
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case errors.Is(err, context.DeadlineExceeded):
			return nil, newNoAnswer(subject, tries, wait)
		// The subject has no subscriber, or the bus stays down.
		case errors.Is(err, fault.ErrUnreachable) || !waitForBus(ctx, r.Bus, deadline):
			return nil, err
		}
		failed = err
	}
	return nil, failed
}

// repeat sends data up to tries times, wait apart. It returns the first answer or error of any try, after all
// tries have ended.
func (r *requester) repeat(ctx context.Context, subject string, data []byte, wait time.Duration, tries int) (answer []byte, err error) {
	ctx, stop := context.WithTimeout(ctx, r.Timeout(wait, tries))
	// The deferred calls run in reverse: they stop the timers, cancel the running tries, and wait for them.
	var open sync.WaitGroup
	defer open.Wait()
	defer stop()
	var once sync.Once
	try := func() {
		data, failed := r.Bus.Request(ctx, subject, data)
		once.Do(func() {
			answer, err = data, failed
			stop() // Cancel the other tries.
		})
	}
	for i := 1; i < tries; i++ {
		open.Add(1)
		again := time.AfterFunc(time.Duration(i)*wait, func() {
			defer open.Done()
			try()
		})
		defer func() {
			// The timer's function will never run, so it cannot call Done itself.
			if again.Stop() {
				open.Done()
			}
		}()
	}
	try()
	return answer, err
}

// How long requests wait for a bus that is down, and how often they check.
const (
	reconnectWait = time.Second
	reconnectPoll = 10 * time.Millisecond
)

// waitForBus waits until the bus works and reports whether it does. It gives up at until, when ctx is done, or
// when the bus is closed.
func waitForBus(ctx context.Context, bus Bus, until time.Time) bool {
	for {
		err := bus.Err()
		if err == nil || errors.Is(err, fault.ErrClosed) || !time.Now().Before(until) {
			return err == nil
		}
		select {
		case <-time.After(reconnectPoll):
		case <-ctx.Done():
			return false
		}
	}
}

// isRefused reports whether a request failed because its subject has no subscriber, and not by a timeout.
func isRefused(err error) bool {
	return errors.Is(err, fault.ErrUnreachable) && !isNoAnswer(err)
}
