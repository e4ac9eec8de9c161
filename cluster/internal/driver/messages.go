package driver

import (
	"context"
	"errors"
	"slices"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/transport"
)

// Send sends an ordered message. It waits while there is no room or no credit
// for it, until ctx is done.
func (s *Side) Send(ctx context.Context, kind actorcontext.Kind, payload []byte) error {
	if err := s.host.CheckSize(payload); err != nil {
		return err
	}
	payload = s.own(payload)
	for {
		if ctx.Err() != nil {
			s.withdraw(payload)
			return context.Cause(ctx)
		}
		again, err := s.offer(kind, payload)
		if again == nil && err != nil {
			s.withdraw(payload)
		}
		if again == nil {
			return s.because(err)
		}
		select {
		case <-again:
		case <-ctx.Done():
		}
	}
}

// CloseSend ends this direction of the stream. A second call does nothing.
func (s *Side) CloseSend(ctx context.Context) error {
	err := s.Send(ctx, actorcontext.Stop, nil)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.m.Stopped() {
		return nil
	}
	return err
}

// offer sends an ordered message if that is possible now, or returns when to
// try again.
func (s *Side) offer(kind actorcontext.Kind, payload []byte) (again <-chan struct{}, err error) {
	msg := actorcontext.Message{Kind: kind, From: s.Which(), Context: s.ID()}
	s.mu.Lock()
	msg.Seq, err = s.m.MaySend(kind)
	needsCredit := errors.Is(err, actorcontext.ErrNoCredit)
	switch {
	case needsCredit && s.sending != nil && s.sending.Is(payload): // Only its message waits: the value takes up room at the peer until all of it is there.
	case needsCredit:
		defer s.mu.Unlock()
		return s.change(), nil
	case err != nil:
		s.mu.Unlock()
		return nil, err
	}
	if kind == actorcontext.Started {
		msg.Credit = s.m.Credit()
	}
	if s.twin != nil {
		return s.hand(&msg, payload), nil
	}
	if s.goesAhead(kind, payload) {
		again, err = s.sendAhead(kind, payload)
		if needsCredit && again == nil && err == nil {
			again = s.change()
		}
		if again != nil || err != nil {
			s.mu.Unlock()
			s.host.Port.Push()
			return again, err
		}
		msg.Ahead, payload = true, nil
	}
	var accepted func()
	if kind == actorcontext.Return {
		accepted = s.vacate
	}
	var buf [64]byte
	again, err = s.host.Port.OfferThen(s.Peer().Node.UUID, transport.Data, actorcontext.AppendHead(buf[:0], &msg), payload, accepted)
	if again == nil && err == nil {
		s.sent(kind)
		if msg.Ahead {
			s.endAhead()
		}
	}
	s.mu.Unlock()
	switch {
	case again != nil || err != nil:
	case kind != actorcontext.Started && kind != actorcontext.Stop: // These two often share a batch with the next message.
		s.host.Port.Push()
	case kind == actorcontext.Started && s.isBrief:
		s.host.Port.Soon()
	default:
		s.host.Port.Wake()
	}
	return again, err
}

// sent records that an ordered message is on its way. s.mu is held.
func (s *Side) sent(kind actorcontext.Kind) {
	s.m.Sent(kind)
	if kind == actorcontext.Stop {
		s.announce() // Whoever waits to send cannot send any more (scenario E-19).
	}
}

// own returns a copy of a large payload that the twin will get. To copy it takes milliseconds, for
// which nobody may hold the lock.
func (s *Side) own(payload []byte) []byte {
	if s.twin == nil || len(payload) <= large {
		return payload
	}
	return slices.Clone(payload)
}

// hand gives an ordered message to the twin, or returns when to try again. It unlocks s.mu.
func (s *Side) hand(msg *actorcontext.Message, payload []byte) (again <-chan struct{}) {
	t := s.twin
	switch isYield := msg.Kind == actorcontext.Yield; {
	case isYield && !t.makeRoom(len(payload)):
		defer s.mu.Unlock()
		return s.change()
	case len(payload) > large:
		msg.Payload = payload
	case isYield:
		msg.Payload = t.box.copy(payload)
	default:
		msg.Payload = slices.Clone(payload)
	}
	if msg.Kind == actorcontext.Return {
		s.vacate()
	}
	s.sent(msg.Kind)
	t.receive(msg)
	return nil
}

// Receive applies a message of the peer's. It runs on the reader of the link
// and never waits.
func (s *Side) Receive(msg *actorcontext.Message) {
	s.mu.Lock()
	s.receive(msg)
}

// receive is Receive with s.mu held, which it unlocks.
func (s *Side) receive(msg *actorcontext.Message) {
	do, broken := s.take(msg)
	if msg.Kind == actorcontext.Started || msg.Kind == actorcontext.Return {
		s.host.Seat.Pass(s.ticket)
		s.ticket = 0
	}
	rest := s.note(do)
	s.mu.Unlock()
	s.act(rest)
	if broken != nil {
		s.GiveUp(broken)
	}
}

// take lets the machine judge msg and keeps what is in it. If the peer broke
// the protocol, the context is lost. s.mu is held.
func (s *Side) take(msg *actorcontext.Message) (do actorcontext.Do, broken error) {
	if s.m.IsFull() {
		do = s.m.Took(s.taken())
	}
	more, broken := s.m.Receive(msg)
	if broken != nil {
		more = s.m.Lose(s.Lost(broken.Error()))
	}
	do |= more
	if s.stream == nil { // After the failure of a call, the machine lets a peer send what only tasks have.
		do &^= actorcontext.Drop | actorcontext.Deliver | actorcontext.Enter
	}
	if do&actorcontext.Drop != 0 {
		s.box.drop()
		s.host.Count.Lagged.Add(1)
	}
	if do&actorcontext.Deliver != 0 {
		if s.leaving { // Nobody reads it (scenario E-15).
			do |= s.m.Took(s.front.taken.Add(1))
			s.host.Count.Discarded.Add(1)
		} else {
			s.box.put(msg.Payload)
		}
	}
	if do&actorcontext.Enter != 0 {
		s.first, s.entered = msg.Payload, true
	}
	if do&actorcontext.Finish != 0 && broken == nil {
		switch msg.Kind {
		case actorcontext.Return:
			s.result = msg.Payload
		case actorcontext.Error:
			s.result = msg.Late
		default: // Lost.
		}
	}
	return do, broken
}

// ReceiveError is ReceiveControl for a message with an error in it. To open that may run code of the
// program: its error types, and whatever observes cancels. So run calls it on another goroutine than the
// reader of the link. The peer sends no second error before this side has answered the first, unless it
// gives up; then the first is reason enough.
func (s *Side) ReceiveError(msg *actorcontext.Message, run func(func())) {
	if s.opening.Swap(true) {
		s.host.Count.Late.Add(1)
		return
	}
	own := *msg
	run(func() {
		defer s.opening.Store(false)
		s.ReceiveControl(&own)
	})
}

// IsReceivingError reports whether ReceiveError has got a message that it has not applied yet.
func (s *Side) IsReceivingError() bool { return s.opening.Load() }

// ReceiveControl applies a control message of the peer's.
func (s *Side) ReceiveControl(msg *actorcontext.Message) {
	if msg.Kind == actorcontext.Error || msg.Kind == actorcontext.Cancel {
		if msg.Err = s.unbox(msg); msg.Err == nil {
			return
		}
	}
	s.Receive(msg)
	if msg.Kind == actorcontext.Cancel && isKill(msg.Err) { // Another cancel may have come before.
		s.Kill()
	}
}

// unbox returns the error that msg carries. If it cannot be read, the context is lost and the
// error nil.
func (s *Side) unbox(msg *actorcontext.Message) error {
	boxed, err := s.host.Unmarshal(msg.Payload, s.Peer())
	if err != nil { // Neither side may wait for the other.
		s.Lose(s.Lost(err.Error()))
		s.GiveUp(err)
		return nil
	}
	if r, ok := boxed.(*fault.RemoteError); ok && msg.Kind == actorcontext.Error { //nolint:errorlint // Of this very box.
		r.AfterStart = msg.Seq > 0 // Started is the first ordered message (rule R5).
	}
	c, canceled := boxed.(*fault.Canceled) //nolint:errorlint // Of this very box.
	switch {
	case msg.Kind == actorcontext.Cancel:
		if !canceled {
			c = &fault.Canceled{Canceller: s.Peer(), Cause: boxed, Wave: identity.New(), Hop: 1}
		}
		c.Canceller = s.Peer() // Nobody cancels in another's name.
		c.Source, c.Path = s.Me(), nil
		if s.isNews() { // Otherwise the peer only needs its ack.
			s.trail.Reached(c)
		}
		return c
	case canceled && !c.Canceller.Equal(s.Me()):
		s.trail.Reached(c)
	}
	return boxed
}

// isNews reports whether a cancel of the local task that arrives now is the first one. Then
// the caller must record it.
func (s *Side) isNews() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	first := s.m.Cause() == nil && !s.recorded
	s.recorded = true
	return first
}

// answer sends a control message, which overtakes data. It does not wait, so the reader of a
// link may call it.
func (s *Side) answer(msg actorcontext.Message) {
	if !s.handControl(&msg) {
		s.link.Answer(&msg)
	}
}

// say is answer for a goroutine that may wait for room. A child says only its last message.
func (s *Side) say(msg actorcontext.Message) {
	if s.twin != nil {
		s.vacate()
	}
	if !s.handControl(&msg) {
		s.link.Say(&msg, s.vacate)
	}
}

// handControl completes msg, and gives it to the twin if there is one.
func (s *Side) handControl(msg *actorcontext.Message) bool {
	msg.Context, msg.From = s.ID(), s.Which()
	if s.twin != nil {
		s.twin.ReceiveControl(msg)
	}
	return s.twin != nil
}

// grant tells the peer how much it may send by now.
func (s *Side) grant() {
	s.mu.Lock()
	limit, err := s.m.MaySend(actorcontext.Grant)
	s.mu.Unlock()
	if err == nil {
		s.answer(actorcontext.Message{Kind: actorcontext.Grant, Seq: limit})
	}
}

// GiveUp tells a peer that this side has given up because of err.
func (s *Side) GiveUp(err error) {
	kind := actorcontext.Cancel
	if s.Which() == actorcontext.Child {
		kind = actorcontext.Error
	} else {
		err = &fault.Canceled{Canceller: s.Me(), Cause: err, Wave: identity.New(), Hop: 1}
	}
	s.answer(actorcontext.Message{Kind: kind, Payload: s.host.Marshal(err, s.Me())})
}
