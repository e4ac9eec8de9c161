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

// Send sends an ordered message: Started, Yield or Stop. It waits while there is no room or no credit for it, until
// ctx is done. If it fails, it withdraws a payload that was partly sent in chunks, so that the peer frees the memory.
// The caller may reuse payload afterwards.
func (s *Side) Send(ctx context.Context, kind actorcontext.Kind, payload []byte) error {
	if kind == actorcontext.Started && s.turn != nil {
		payload = Clone(payload) // Raw bytes may be the actor's own slice, which the next turn may change.
		s.turn.Release()
	}
	if err := s.host.CheckSize(payload); err != nil {
		return err
	}
	payload = s.cloneLarge(payload)
	for {
		if ctx.Err() != nil {
			s.withdraw(payload)
			return context.Cause(ctx)
		}
		again, err := s.trySend(kind, payload)
		if again == nil && err != nil {
			s.withdraw(payload)
		}
		if again == nil {
			return s.stopIfInterrupted(err)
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
	// Send fails if Stop was sent before, but the direction is closed, as the caller wants.
	if s.m.Stopped() {
		return nil
	}
	return err
}

// trySend sends an ordered message if that is possible without waiting. If again is not nil, the caller must wait for
// it and try the same payload again. If both results are nil, the message is sent. s.mu must not be held.
func (s *Side) trySend(kind actorcontext.Kind, payload []byte) (again <-chan struct{}, err error) {
	msg := actorcontext.Message{Kind: kind, From: s.Which(), Context: s.ID()}
	s.mu.Lock()
	msg.Seq, err = s.m.MaySend(kind)
	needsCredit := errors.Is(err, actorcontext.ErrNoCredit)
	switch {
	// The chunks go on without credit, because an incomplete value occupies memory at the peer. Only the
	// message that follows them waits.
	case needsCredit && !s.isSending(payload):
		defer s.mu.Unlock()
		return s.nextChange(), nil
	case !needsCredit && err != nil:
		s.mu.Unlock()
		return nil, err
	}
	if kind == actorcontext.Started {
		// Started carries the child's first credit, as Open does the parent's.
		msg.Credit = s.m.Credit()
	}
	if s.localPeer != nil {
		return s.deliverLocal(&msg, payload), nil // It unlocks s.mu.
	}
	if s.isChunked(kind, payload) {
		again, err = s.sendChunks(kind, payload)
		// The peer has the whole value, but its message must still wait for credit.
		if needsCredit && again == nil && err == nil {
			again = s.nextChange()
		}
		if again != nil || err != nil {
			s.mu.Unlock()
			s.host.Port.Push()
			return again, err
		}
		msg.Ahead, payload = true, nil // The peer has the value, so the message only claims it.
	}
	// A Return is the child's last message, so its slot is free once the port has taken it.
	var accepted func()
	if kind == actorcontext.Return {
		accepted = s.child.releaseSlot
	}
	var buf [64]byte
	again, err = s.host.Port.OfferThen(s.Peer().Node.UUID, transport.Data, actorcontext.AppendHead(buf[:0], &msg), payload, accepted)
	if again == nil && err == nil {
		s.sent(kind)
		if msg.Ahead {
			s.endChunked()
		}
	}
	s.mu.Unlock()
	if again != nil || err != nil { // The port has not taken the message.
		return again, err
	}
	// Started and Stop are not pushed at once, because they often share a batch with the next message.
	if kind == actorcontext.Started || kind == actorcontext.Stop {
		s.host.Port.Wake()
	} else {
		s.host.Port.Push()
	}
	return nil, nil
}

// sent records that an ordered message is on its way. s.mu is held.
func (s *Side) sent(kind actorcontext.Kind) {
	s.m.Sent(kind)
	if kind == actorcontext.Stop {
		s.broadcast() // Senders that wait for credit must now fail (scenario E-19).
	}
}

// cloneLarge copies a large payload that goes to a local peer, and returns any other unchanged. The copy takes
// milliseconds, so it must be made before s.mu is locked.
func (s *Side) cloneLarge(payload []byte) []byte {
	if s.localPeer == nil || len(payload) <= large {
		return payload
	}
	return slices.Clone(payload)
}

// deliverLocal passes an ordered message to the local peer, with a copy of payload. If the peer's buffer is full, it
// returns a channel that is closed when the caller should try again. s.mu is held, and deliverLocal unlocks it. The
// peer shares that lock.
func (s *Side) deliverLocal(msg *actorcontext.Message, payload []byte) (again <-chan struct{}) {
	t := s.localPeer
	switch isYield := msg.Kind == actorcontext.Yield; {
	case isYield && !t.makeRoom(len(payload)):
		defer s.mu.Unlock()
		return s.nextChange()
	case len(payload) > large:
		// cloneLarge has copied it already.
		msg.Payload = payload
	case msg.Kind == actorcontext.Return && s.child.ownsResult:
		msg.Payload = payload
	case isYield:
		msg.Payload = t.box.copy(payload)
	default:
		msg.Payload = slices.Clone(payload)
	}
	if msg.Kind == actorcontext.Return {
		s.child.releaseSlot()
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

// receive applies a message of the peer's. s.mu is held, and receive unlocks it before it carries out the effects.
func (s *Side) receive(msg *actorcontext.Message) {
	do, broken := s.applyMessage(msg)
	pending := s.applyLocked(do)
	s.mu.Unlock()
	s.runEffects(pending)
	if broken != nil {
		s.GiveUp(broken)
	}
}

// applyMessage passes msg to the machine and stores its payload. If the peer broke the protocol, the context is
// lost and broken says how. s.mu is held.
func (s *Side) applyMessage(msg *actorcontext.Message) (do actorcontext.Do, broken error) {
	// Readers report to the machine only now and then. Update its count before it decides on an overrun.
	if s.m.IsFull() {
		do = s.m.Took(s.taken())
	}
	more, broken := s.m.Receive(msg)
	if broken != nil {
		more = s.m.Lose(s.Lost(broken.Error()))
	}
	do |= more
	// A call has no stream, but after its failure the machine tolerates stream messages.
	if s.stream == nil {
		do &^= actorcontext.Drop | actorcontext.Deliver | actorcontext.Enter
	}
	if do&actorcontext.Drop != 0 {
		s.box.drop()
		s.host.Count.Lagged.Add(1)
	}
	if do&actorcontext.Deliver != 0 {
		if s.leaving { // The local task has ended (scenario E-15).
			do |= s.m.Took(s.front.taken.Add(1))
			s.host.Count.Discarded.Add(1)
		} else {
			s.box.put(msg.Payload)
		}
	}
	if do&(actorcontext.Enter|actorcontext.Finish) != 0 && broken == nil && s.parent != nil {
		s.parent.keepPayload(msg, do)
	}
	return do, broken
}

// ReceiveError applies a control message that carries an error. Decoding the error may run user code, such as error
// types and observers of cancels, which must not block the reader of the link. So ReceiveError passes the work to run,
// which starts a goroutine.
//
// A second error that arrives meanwhile is dropped. The peer sends one before the first is answered only if it
// gives up, and then the first already ends the context.
func (s *Side) ReceiveError(msg *actorcontext.Message, run func(func())) {
	if s.decoding.Swap(true) {
		s.host.Count.Late.Add(1)
		return
	}
	own := *msg // The caller may reuse msg when ReceiveError returns.
	run(func() {
		defer s.decoding.Store(false)
		s.ReceiveControl(&own)
	})
}

// IsReceivingError reports whether ReceiveError has got a message that it has not applied yet. The context is
// then about to end, although [Side.Cause] does not show that.
func (s *Side) IsReceivingError() bool { return s.decoding.Load() }

// ReceiveControl applies a control message of the peer's. It decodes the error in an Error or a Cancel, which may run
// user code, so the reader of a link must pass those to ReceiveError.
func (s *Side) ReceiveControl(msg *actorcontext.Message) {
	if msg.Kind == actorcontext.Error || msg.Kind == actorcontext.Cancel {
		if msg.Err = s.decodeError(msg); msg.Err == nil {
			return
		}
	}
	s.Receive(msg)
	if msg.Kind == actorcontext.Cancel && s.child != nil && isKill(msg.Err) { // The machine ignores a kill after another cancel.
		s.child.Kill()
	}
}

// decodeError returns the error that msg carries. If that cannot be decoded, it ends the context as lost and
// returns nil.
func (s *Side) decodeError(msg *actorcontext.Message) error {
	boxed, err := s.host.Unmarshal(msg.Payload, s.Peer())
	if err != nil { // Neither side may wait for the other.
		s.Lose(s.Lost(err.Error()))
		s.GiveUp(err)
		return nil
	}
	//nolint:errorlint // Only the outermost error is meant.
	if r, ok := boxed.(*fault.RemoteError); ok && msg.Kind == actorcontext.Error {
		r.AfterStart = msg.Seq > 0 // Started is the first ordered message (rule R5).
	}
	c, canceled := boxed.(*fault.Canceled) //nolint:errorlint // Only the outermost error is meant.
	switch {
	case msg.Kind == actorcontext.Cancel:
		// A Cancel must name its canceller, so any other error becomes the cause of a new one.
		if !canceled {
			c = &fault.Canceled{Canceller: s.Peer(), Cause: boxed, Wave: identity.New(), Hop: 1}
		}
		c.Canceller = cancellerAt(s.Peer(), c.Canceller)
		c.Source, c.Path = s.Me(), nil // This is the canceled task, so the way back starts here.
		if s.claimFirstCancel() {      // Otherwise the peer only needs its ack.
			s.trail.Reached(c)
		}
		return c
	// The child reports another actor's cancel, which now reaches this side. The opener has recorded its own.
	case canceled && !c.Canceller.Equal(s.Me()):
		s.trail.Reached(c)
	}
	return boxed
}

// claimFirstCancel reports whether a cancel that arrives now is the first for the local task. If so, the caller
// must record it in the journal.
func (s *Side) claimFirstCancel() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	first := s.m.Cause() == nil && !s.recorded
	s.recorded = true
	return first
}

// sendControl sends a control message, which overtakes data. It never blocks, so the reader of a link may call
// it.
func (s *Side) sendControl(msg actorcontext.Message) {
	if !s.deliverControlLocal(&msg) {
		s.link.SendControl(&msg)
	}
}

// sendControlWait sends a control message, and waits for room if the port is full. A child uses it only for its last
// message, so its slot is released before the opener can see that message.
func (s *Side) sendControlWait(msg actorcontext.Message) {
	if s.child != nil && s.localPeer != nil {
		s.child.releaseSlot()
	}
	if s.deliverControlLocal(&msg) {
		return
	}
	var accepted func()
	if s.child != nil {
		accepted = s.child.releaseSlot
	}
	s.link.SendControlWait(&msg, accepted)
}

// deliverControlLocal fills in the context and sender of msg. If there is a local peer, it delivers msg and
// reports true.
func (s *Side) deliverControlLocal(msg *actorcontext.Message) bool {
	msg.Context, msg.From = s.ID(), s.Which()
	if s.localPeer != nil {
		s.localPeer.ReceiveControl(msg)
	}
	return s.localPeer != nil
}

// grant sends the peer its current credit: how many messages it may send in total. It sends nothing if the state has
// changed since the machine asked for the Grant and no longer allows one.
func (s *Side) grant() {
	s.mu.Lock()
	limit, err := s.m.MaySend(actorcontext.Grant)
	s.mu.Unlock()
	if err == nil {
		s.sendControl(actorcontext.Message{Kind: actorcontext.Grant, Seq: limit})
	}
}

// GiveUp tells the peer that this side has ended the context because of err: a child sends an Error, and a parent a
// Cancel. It bypasses the machine, which allows no such message after [Side.Lose].
func (s *Side) GiveUp(err error) {
	kind := actorcontext.Cancel
	if s.Which() == actorcontext.Child {
		kind = actorcontext.Error
	} else {
		err = &fault.Canceled{Canceller: s.Me(), Cause: err, Wave: identity.New(), Hop: 1}
	}
	s.sendControl(actorcontext.Message{Kind: kind, Payload: s.host.Marshal(err, s.Me())})
}
