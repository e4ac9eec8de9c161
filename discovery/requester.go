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
	Bus
	subjects  subjects
	roundTrip atomic.Int64 // estimated round-trip time in nanoseconds; errs on the high side
}

// Timing of probes.
const (
	probeWait     = 300 * time.Millisecond // time between two tries
	probeTries    = 2                      // tries of a first probe
	maxProbeTries = 4                      // tries for a node that has failed before, and may just be far away
	maxSlack      = time.Second            // the most that a slow round trip adds to a timeout
)

// recordRoundTrip updates the estimated round-trip time. The estimate rises at once but falls gradually, because
// a timeout that is too short makes live nodes look dead.
func (r *requester) recordRoundTrip(d time.Duration) {
	old := time.Duration(r.roundTrip.Load())
	if d < old {
		d = old - (old-d)/8
	}
	r.roundTrip.Store(int64(d)) // Losing one of two concurrent samples does no harm.
}

// timeout returns the total time to wait for the given number of tries, with slack for slow round trips.
func (r *requester) timeout(wait time.Duration, tries int) time.Duration {
	return time.Duration(tries)*wait + min(2*time.Duration(r.roundTrip.Load()), maxSlack)
}

// A noAnswerError means that a request timed out. Its subject may still have a subscriber.
type noAnswerError struct {
	subject string
	tries   int
	wait    time.Duration
}

func (e *noAnswerError) Error() string {
	return fmt.Sprintf("no answer to %d tries of %v on %s", e.tries, e.wait, e.subject)
}

// Is makes e match [fault.ErrUnreachable], which counts as evidence that the peer has failed. Other errors of a
// request point to a local problem.
func (e *noAnswerError) Is(target error) bool { return target == fault.ErrUnreachable }

// probe asks a node for its head and whether it has the actor. After a timeout, probe checks its own connection,
// because a bus may take seconds to notice that it is dead. A timeout is evidence against the node only if the
// connection works.
func (r *requester) probe(ctx context.Context, node, actor identity.UUID, tries int) (*message, error) {
	begun := time.Now()
	answer, err := r.request(ctx, r.subjects.probe(node), &message{Kind: kindProbe, Node: node, Actor: actor}, probeWait, tries)
	if _, silent := errors.AsType[*noAnswerError](err); silent {
		ctx, stop := context.WithTimeout(ctx, r.timeout(probeWait, 1))
		defer stop()
		if lost := r.Flush(ctx); lost != nil {
			return nil, fmt.Errorf("probe %v: no answer over a silent bus: %w", node, lost)
		}
	}
	if err == nil && (answer.Kind != kindAlive || answer.Update.Head.Node.UUID != node) {
		return nil, fmt.Errorf("probe %v: another node answered", node)
	}
	if err == nil {
		// Only probes are measured: nodes answer at once, while registrars may postpone a query.
		r.recordRoundTrip(time.Since(begun))
	}
	return answer, err
}

// request sends q up to tries times, wait apart, and returns the first answer. Without one, the error is
// [fault.ErrUnreachable]. If the bus is down, perhaps because its broker is being replaced, request waits for it
// and starts over. That wait lasts as long as the tries would, but at most reconnectWait.
func (r *requester) request(ctx context.Context, subject string, q *message, wait time.Duration, tries int) (*message, error) {
	data, deadline := q.encode(), time.Now().Add(min(time.Duration(tries)*wait, reconnectWait))
	var failed error
	for range tries {
		answer, err := r.repeat(ctx, subject, data, wait, tries)
		switch {
		case err == nil:
			return decode(answer)
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case errors.Is(err, context.DeadlineExceeded):
			return nil, &noAnswerError{subject, tries, wait}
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
	ctx, stop := context.WithTimeout(ctx, r.timeout(wait, tries))
	var open sync.WaitGroup
	defer open.Wait()
	defer stop()
	var once sync.Once
	try := func() {
		data, failed := r.Request(ctx, subject, data)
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
