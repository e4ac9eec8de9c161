package driver

import (
	"context"
	"time"

	actorcontext "github.com/tandem-actors/tandem/context"
)

// never is the distance beyond which a deadline counts as none. The receiver adds to a timeout, and the sum
// must not overflow.
const never = 100 * 365 * 24 * time.Hour

// remaining returns how much time ctx has left, 0 if it has no deadline.
func remaining(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		if left := time.Until(deadline); left < never {
			return max(1, left) // A deadline that has passed must not look like none.
		}
	}
	return 0
}

// Opening returns the Open or Call message of the context. The machine counts it as sent, so the caller must send it.
// The message carries the deadline and the span of ctx, the encoded argument arg, and baggage in W3C form. Opening
// takes no lock, so it must be called before the side is shared.
func (s *Parent) Opening(ctx context.Context, kind actorcontext.Kind, arg []byte, baggage string) actorcontext.Message {
	msg := actorcontext.Message{
		Kind: kind, Context: s.ID(), Target: s.Peer().UUID, Caller: s.Me(), Endpoint: s.Endpoint(), Payload: arg, Credit: s.m.Credit(),
		Timeout: remaining(ctx), Baggage: baggage,
	}
	if !s.trail.Born.IsZero() {
		// Seq carries the time of sending, from which the receiver detects a delayed opening.
		msg.Seq = uint64(s.trail.Born.UnixMilli())
	}
	s.host.Observer.Meter.Opening(&s.trail, kind)
	msg.Trace = s.trail.StartOpen(ctx)
	s.m.Sent(kind)
	return msg
}

// A SendFunc gives the message that opens a context to the port. If the port is full, room is closed when
// it is worth another try.
type SendFunc func() (room <-chan struct{}, err error)

// OpenChunked sends the argument in msg in chunks, and then msg itself, which opens the context, with send. If
// OpenChunked returns an error, the context was not opened.
func (s *Parent) OpenChunked(ctx context.Context, msg *actorcontext.Message, send SendFunc) error {
	arg := msg.Payload
	defer s.withdraw(arg) // This does nothing once the transfer is complete.
	return s.retryOpening(ctx, func() (again <-chan struct{}, err error) {
		if again, err = s.sendChunks(msg.Kind, arg); again != nil || err != nil {
			return again, err
		}
		msg.Ahead, msg.Payload = true, nil
		if again, err = trySendAnew(ctx, msg, send); again == nil && err == nil {
			s.endChunked()
		}
		return again, err
	})
}

// OpenInTurn sends msg, which opens the context, when the port has room for it. turn has room for one
// token. Only the opener whose token is in it waits for the port, so openers keep their order and a
// little room does not wake them all.
func (s *Parent) OpenInTurn(ctx context.Context, turn chan struct{}, msg *actorcontext.Message, send SendFunc) error {
	for {
		s.mu.Lock()
		cause, changed := s.m.Cause(), s.nextChange()
		s.mu.Unlock()
		// The link may be lost, or the node may close, while the opener waits for its turn.
		if cause != nil {
			return cause
		}
		select {
		case turn <- struct{}{}:
			defer func() { <-turn }()
			return s.retryOpening(ctx, func() (<-chan struct{}, error) { return trySendAnew(ctx, msg, send) })
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// trySendAnew tries to send an opening that has waited, after updating its timeout and time of sending. If the port is
// full, it drops the port's ErrBusy, because this opener can wait for room.
func trySendAnew(ctx context.Context, msg *actorcontext.Message, send SendFunc) (room <-chan struct{}, err error) {
	msg.Timeout, msg.Seq = remaining(ctx), uint64(time.Now().UnixMilli())
	if room, err = send(); room != nil {
		return room, nil
	}
	return nil, err
}

// retryOpening calls try, with s.mu held, until that returns nothing to wait for. It gives up when ctx is
// done, the link is lost or the node closes.
func (s *Parent) retryOpening(ctx context.Context, try func() (again <-chan struct{}, err error)) error {
	for ctx.Err() == nil {
		s.mu.Lock()
		var again <-chan struct{}
		err := s.m.Cause()
		if err == nil {
			again, err = try()
		}
		changed := s.nextChange()
		s.mu.Unlock()
		s.host.Port.Push() // It sends what try has offered. It may block, so s.mu is not held.
		if again == nil {
			return err
		}
		select {
		case <-again:
		case <-changed:
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

// SetLink replaces the link to the peer, because an idle link may be retired before the side is added to it. It must
// be called before the context is opened.
func (s *Parent) SetLink(l link) { s.link = l }

// ReadLate makes a parent accept what the child sends after the parent's cancel, and a result that crossed the
// cancel in transit. It must be called before the context is opened.
func (s *Parent) ReadLate() {
	s.isLate = true
	s.m.ReadLate()
}
