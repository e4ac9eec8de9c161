package engine

import (
	"context"
	"sync/atomic"
	"time"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/observe"
	"github.com/tandem-actors/tandem/internal/base/sleep"
)

// An opening may wait for a long time in a socket or a broker, for example while this node is frozen. Its
// opener may have given up meanwhile, and the Cancel is queued behind the opening. So the endpoint of a late
// opening starts only after a round trip to the opener's node. Control messages keep their order, so by then
// this node has received every cancel and knows whether the link was lost.

// A peerClock estimates from the timestamp in an opening how long it was in transit. The clocks of the two
// nodes need not agree: if they do not, more openings seem late, which costs each a round trip. All times are
// in milliseconds since 1970.
type peerClock struct {
	// skew is how far this node's clock is ahead of the peer's, at least. At first the clocks are assumed to agree.
	// Only the reader of the link uses it.
	skew int64
	// asked is the start time of the last completed round trip. Any opening that arrives now was sent after it.
	asked atomic.Int64
}

// unknownSkew is less than any skew. With it, every opening seems late until a round trip has given a new estimate.
const unknownSkew = -1 << 60

// isLate reports whether an opening that arrives now may have been on its way for longer than limit. It also improves
// the estimate of the skew.
func (c *peerClock) isLate(now time.Time, msg *actorcontext.Message, limit time.Duration) bool {
	// Seq is the time of sending by the peer's clock. It is capped so that the sums below cannot overflow.
	arrived := now.UnixMilli()
	sent := int64(min(msg.Seq, 1<<50))
	most := limit.Milliseconds()
	if arrived-sent < c.skew-most { // It would have arrived before it was sent, so skew is wrong.
		c.skew = unknownSkew
	}
	// The opening was sent after asked, so sent plus the true skew is at least asked.
	if asked := c.asked.Load(); asked != 0 {
		c.skew = max(c.skew, asked-sent)
	}
	return arrived-sent-c.skew > most
}

// withConfirmation wraps e in an endpoint that runs it only if the opener of s still waits.
func (t *LinkTable) withConfirmation(l *Link, s *driver.Child, e *driver.Endpoint) *driver.Endpoint {
	if e.Name == observe.TopicEndpoint { // A reader must also learn of a publisher that has given up.
		return e
	}
	late := *e // A copy, because other openings share e.
	if e.Task != nil {
		late.Task = func(ctx context.Context, s *driver.Child, arg []byte) ([]byte, error) {
			if err := t.confirm(ctx, l, s); err != nil {
				return nil, err
			}
			return e.Task(ctx, s, arg)
		}
		return &late
	}
	late.Func = func(ctx context.Context, caller driver.Peer, arg []byte) ([]byte, error) {
		if err := t.confirm(ctx, l, s); err != nil {
			return nil, err
		}
		return e.Func(ctx, caller, arg)
	}
	return &late
}

// confirm returns nil if the opener of s still waits, and otherwise the cause of ctx, which is that of the
// endpoint. If the opener's node does not answer, the loss of the link ends the wait.
func (t *LinkTable) confirm(ctx context.Context, l *Link, s *driver.Child) error {
	for ctx.Err() == nil {
		began := time.Now()
		// A slower answer may itself be out of date, so it proves nothing.
		if t.roundTrip(ctx, l) && time.Since(began) < t.host.Cfg.LinkTimeout {
			l.clock.asked.Store(began.UnixMilli())
			// A cancel may have arrived without having ended ctx yet. The loop then waits for that.
			if !s.IsReceivingError() && s.Cause() == nil {
				break
			}
		}
		_ = sleep.For(ctx, t.host.Cfg.Heartbeat) // The loop ends if ctx is done.
	}
	return context.Cause(ctx)
}

// roundTripSeq marks the Cancel of a roundTrip, so that the peer does not count it as a late message.
const roundTripSeq = 2

// roundTrip sends a request to the peer and reports whether it was answered. The request is a Cancel of a
// context that does not exist, which the peer acknowledges with its ID (rule R6). A Ping would not
// do, because a Pong could be the answer to an earlier one.
func (t *LinkTable) roundTrip(ctx context.Context, l *Link) bool {
	msg, answer := actorcontext.Message{Kind: actorcontext.Cancel, Context: identity.New(), Seq: roundTripSeq}, make(chan error, 1)
	l, err := t.ask(ctx, l.id, &msg, answer)
	if err != nil {
		return false
	}
	t.host.Port.Push()
	select {
	case err = <-answer:
		return err == nil
	case <-ctx.Done(): // Withdraw the request, which is still pending.
		l.resolveRequest(msg.Context, nil)
		return false
	}
}

// endRoundTrip reports whether msg, an Ack, is the answer that a roundTrip waits for, and hands it over.
func (t *LinkTable) endRoundTrip(from identity.UUID, msg *actorcontext.Message) bool {
	l := t.LinkTo(from)
	return l != nil && l.resolveRequest(msg.Context, nil)
}
