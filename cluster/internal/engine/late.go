package engine

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/cluster/internal/driver"
	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/identity"
)

// An opening may wait for a long time in a socket or a broker, for example while this node is frozen. Its
// opener may have given up meanwhile, and the news of that is behind it. So the endpoint of a late
// opening begins only after a round trip to the opener's node. Control messages keep their order, so
// by then this node has every cancel, and knows whether the link was lost.

// A peerClock tells from the time in an opening how long that was on its way. The clocks of the two nodes
// need not agree: if they do not, more openings seem late, which costs each a round trip. All times are in
// milliseconds since 1970.
type peerClock struct {
	// skew is how far this node's clock is ahead of the peer's, at least. Only the reader of the link uses it.
	skew int64
	// asked is when the last round trip began that has ended. Whatever arrives now was sent after that.
	asked atomic.Int64
}

// unknownSkew is less than any skew.
const unknownSkew = -1 << 60

// isLate reports whether an opening that arrives now may have been on its way for longer than limit.
func (c *peerClock) isLate(now time.Time, msg *actorcontext.Message, limit time.Duration) bool {
	arrived, sent, most := now.UnixMilli(), int64(min(msg.Seq, 1<<50)), limit.Milliseconds()
	if sent == 0 { // Earlier releases do not say, but an id begins with its time.
		sent = min(identity.Born(msg.Context).UnixMilli(), arrived)
	}
	if arrived-sent < c.skew-most { // It would have arrived before it was sent.
		c.skew = unknownSkew
	}
	if asked := c.asked.Load(); asked != 0 {
		c.skew = max(c.skew, asked-sent)
	}
	return arrived-sent-c.skew > most
}

// confirming returns an endpoint that runs e only if the opener of s still waits.
func (n *Node) confirming(l *Link, s *driver.Side, e *driver.Endpoint) *driver.Endpoint {
	late := *e
	if e.Task != nil {
		late.Task = func(ctx context.Context, s *driver.Side, arg []byte) ([]byte, error) {
			if err := n.confirm(ctx, l, s); err != nil {
				return nil, err
			}
			return e.Task(ctx, s, arg)
		}
		return &late
	}
	late.Func = func(ctx context.Context, caller driver.Peer, arg []byte) ([]byte, error) {
		if err := n.confirm(ctx, l, s); err != nil {
			return nil, err
		}
		return e.Func(ctx, caller, arg)
	}
	return &late
}

// confirm returns nil if the opener of s still waits, and otherwise the cause of ctx, which is that of the
// endpoint. If the opener's node does not answer, the loss of the link ends the wait.
func (n *Node) confirm(ctx context.Context, l *Link, s *driver.Side) error {
	for ctx.Err() == nil {
		began := time.Now()
		if n.roundTrip(ctx, l) && time.Since(began) < n.Cfg.LinkTimeout { // Else the answer is old, too.
			l.clock.asked.Store(began.UnixMilli())
			if !s.IsReceivingError() && s.Cause() == nil {
				break
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(n.Cfg.Heartbeat):
		}
	}
	return context.Cause(ctx)
}

// roundTripSeq marks the Cancel of a roundTrip, so that the peer does not count it as a late message.
const roundTripSeq = 2

// roundTrip reports whether the peer has answered a new request. That is a cancel of a context that does not
// exist, which nodes of all releases acknowledge by its id (rule R6). A Pong could be the answer to any Ping.
func (n *Node) roundTrip(ctx context.Context, l *Link) bool {
	msg, answer := actorcontext.Message{Kind: actorcontext.Cancel, Context: identity.New(), Seq: roundTripSeq}, make(chan error, 1)
	l, err := n.ask(ctx, l.id, &msg, answer)
	if err != nil {
		return false
	}
	n.Port.Push()
	select {
	case err = <-answer:
		return err == nil
	case <-ctx.Done():
		l.resolveKill(msg.Context, nil)
		return false
	}
}

// endRoundTrip reports whether msg, an Ack, is the answer that a roundTrip waits for, and hands it over.
func (n *Node) endRoundTrip(from identity.UUID, msg *actorcontext.Message) bool {
	l := n.LinkTo(from)
	return l != nil && l.resolveKill(msg.Context, nil)
}
