package driver

import (
	"fmt"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/actor/chunks"
	"github.com/tandem-actors/tandem/transport"
)

// large is the size above which a stream's unread values are limited in bytes as well as in number. Together
// they may take MaxMessage bytes; the next one waits at its sender.
const large = 1 << 20

// maxInline is the size of the largest argument or result that is sent inside its message. A larger one is sent
// in chunks before the message, so that other traffic to the same node waits for one chunk at most.
const maxInline = 64 << 10

// MayChunk reports whether an argument or a result is large enough to be sent in chunks.
func (h *Host) MayChunk(value []byte) bool { return len(value) > min(maxInline, h.maxPayload()) }

// isChunked reports whether value is sent in chunks before its message, which is of the given kind. Stream
// values are chunked only if they do not fit into a frame, because each chunked value must wait until the
// previous one has arrived.
func (s *Side) isChunked(kind actorcontext.Kind, value []byte) bool {
	if kind == actorcontext.Yield {
		return len(value) > s.host.maxPayload()
	}
	return s.host.MayChunk(value)
}

// largeBytes returns how much value counts toward the byte limit of unread values: its size if it is large, and
// otherwise zero.
func largeBytes(value []byte) int {
	if len(value) > large {
		return len(value)
	}
	return 0
}

// CheckSize refuses a value that is larger than the node allows.
func (h *Host) CheckSize(value []byte) error {
	if len(value) > h.Cfg.MaxMessage {
		return &fault.TooLarge{Size: len(value), Limit: h.Cfg.MaxMessage}
	}
	return nil
}

// maxPayload returns the size of the largest payload that fits into a frame of the stream.
func (h *Host) maxPayload() int { return h.Port.MaxFrame() - actorcontext.Overhead }

// sendChunks sends as much of value as it can without blocking. If again is not nil, the caller must wait for
// it and call again. If again and err are nil, the peer has the whole value, and the caller must send the
// message of the given kind. s.mu is held.
func (s *Side) sendChunks(kind actorcontext.Kind, value []byte) (again <-chan struct{}, err error) {
	if !s.isSending(value) {
		// Only one value is in transit at a time, but a result replaces a value that may never be read.
		if s.sending != nil && kind != actorcontext.Return {
			return s.nextChange(), nil
		}
		return s.announceValue(kind, value)
	}
	if limit, refused := s.sending.Refused(); refused {
		s.endChunked()
		if limit == 0 {
			return nil, s.Lost("it has lost a part of the value")
		}
		return nil, fmt.Errorf("node %v takes less: %w", s.Peer().Node, &fault.TooLarge{Size: len(value), Limit: limit})
	}
	msg := actorcontext.Message{Kind: actorcontext.Part, Seq: s.sending.Number()}
	size := min(chunks.Size, s.host.maxPayload())
	for part := s.sending.Next(size); len(part) > 0; part = s.sending.Next(size) {
		if again, err = s.trySendPart(&msg, part); again != nil || err != nil {
			return again, err
		}
		s.sending.Sent(part)
	}
	// All that the peer allows is sent. Wait for its next Take or its Got, which ReceiveAnswer broadcasts.
	if !s.sending.IsThere() {
		return s.nextChange(), nil
	}
	return nil, nil
}

// isSending reports whether value is on its way in chunks. s.mu is held.
func (s *Side) isSending(value []byte) bool { return s.sending != nil && s.sending.Is(value) }

// announceValue sends the Announce message that starts the transfer of value. Its results are those of
// sendChunks: the caller waits for again, here until the port has room or the peer answers. s.mu is held.
func (s *Side) announceValue(kind actorcontext.Kind, value []byte) (again <-chan struct{}, err error) {
	number := s.host.values.Add(1)
	msg := actorcontext.Message{Kind: actorcontext.Announce, Seq: number, Caller: s.Me(), Size: uint64(len(value)), For: kind}
	// The peer has no side yet. With the target, it can refuse the opening before the argument is sent.
	if s.isOpening() {
		msg.Target = s.Peer().UUID
	}
	again, err = s.trySendPart(&msg, nil)
	if again != nil || err != nil {
		return again, err
	}
	s.sending = chunks.Send(number, value)
	return s.nextChange(), nil
}

// trySendPart gives one message of a chunked transfer to the port. If the port is full, again is closed when it
// is worth another try.
func (s *Side) trySendPart(msg *actorcontext.Message, part []byte) (again <-chan struct{}, err error) {
	var buf [256]byte
	msg.Context, msg.From = s.ID(), s.Which()
	return s.host.Port.Offer(s.Peer().Node.UUID, transport.Data, actorcontext.AppendHead(buf[:0], msg), part)
}

// endChunked ends the current transfer and wakes senders that wait to start the next. s.mu is held.
func (s *Side) endChunked() {
	s.sending = nil
	s.broadcast()
}

// withdraw aborts the transfer of value, if it is being sent in chunks, and tells the peer.
func (s *Side) withdraw(value []byte) {
	s.mu.Lock()
	sending := s.sending
	if sending == nil || !sending.Is(value) {
		s.mu.Unlock()
		return
	}
	s.endChunked()
	s.mu.Unlock()
	s.sendControl(actorcontext.Message{Kind: actorcontext.Withdraw, Seq: sending.Number()})
}

// ReceiveAnswer applies the peer's Take, Got or Refuse for a value that this side sends in chunks. Like
// Receive, it never blocks.
func (s *Side) ReceiveAnswer(msg *actorcontext.Message) {
	s.mu.Lock()
	sending := s.sending
	if sending == nil || sending.Number() != msg.Seq {
		s.mu.Unlock()
		if msg.Kind != actorcontext.Refuse { // The value was withdrawn before the peer knew of it.
			s.sendControl(actorcontext.Message{Kind: actorcontext.Withdraw, Seq: msg.Seq})
		}
		return
	}
	// The peer breaks the protocol if its answer does not match what was sent. That ends the context below.
	var err error
	switch msg.Kind {
	case actorcontext.Take:
		err = sending.Take(msg.Size)
	case actorcontext.Got:
		err = sending.Got()
	default:
		sending.Refuse(msg.Size)
	}
	s.broadcast()
	s.mu.Unlock()
	if err != nil {
		s.Lose(s.Lost(err.Error()))
		s.GiveUp(err)
	}
}

// makeRoom reports whether a value of the given size fits beside the unread ones. If the buffer's policy allows
// it, makeRoom drops the oldest messages until it does. s.mu is held.
func (s *Side) makeRoom(size int) bool {
	// Small values are limited only in number, and a task that has ended discards all that arrives.
	if size <= large || s.leaving {
		return true
	}
	// If no large value is unread, the new one is accepted whatever its size.
	for s.box.large > 0 && s.box.large+size > s.host.Cfg.MaxMessage {
		if !s.front.drops {
			return false
		}
		s.box.drop()
		// The machine counts the dropped message as read. No sender waits for credit under this policy, so the
		// actions that Took returns can be ignored.
		s.m.Took(s.front.taken.Add(1))
		s.host.Count.Lagged.Add(1)
	}
	return true
}

// Postpone reports whether the chunked value that msg announces must not be accepted now. If it must wait until a
// reader takes other values, try is called when there may be room. Only a Yield waits for readers; a result never
// does (rule R12). If the sender has withdrawn the value, Postpone returns true and never calls try. size is that of
// the value, in bytes.
func (s *Side) Postpone(msg *actorcontext.Message, size int, try func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if msg.Seq < s.expected {
		return true
	}
	s.expect(msg.Seq)
	if msg.For != actorcontext.Yield || s.stream == nil || s.makeRoom(size) {
		return false
	}
	s.box.postponed = try
	return true
}

// Withdrawn records that the sender has given up the chunked value with that number. Postpone then rejects the
// value's Announce, which the Withdraw may have overtaken.
func (s *Side) Withdrawn(number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if number >= s.expected {
		s.expect(number + 1)
	}
}

// expect records that the peer has withdrawn or replaced all chunked values with lower numbers. It drops the
// retry that Postpone has stored for such a value. s.mu is held.
func (s *Side) expect(number uint64) {
	s.expected = number
	if s.stream != nil {
		s.box.postponed = nil
	}
}

// tookLarge releases the size bytes of a large value that a reader has taken, and resumes a value that waits for that
// room. s.mu must not be held.
func (s *Side) tookLarge(size int) {
	s.mu.Lock()
	s.box.large -= size
	try := s.madeRoom()
	s.mu.Unlock()
	if try != nil {
		try()
	}
}

// madeRoom wakes a local peer that waits for room, and returns the callback of a postponed value, if any. s.mu
// is held; the caller must release it before calling try.
func (s *Side) madeRoom() (try func()) {
	if s.localPeer != nil {
		s.localPeer.broadcast()
	}
	try, s.box.postponed = s.box.postponed, nil
	return try
}
