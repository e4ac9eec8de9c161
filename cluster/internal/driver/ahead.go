package driver

import (
	"fmt"

	"github.com/tandem-actors/tandem/cluster/internal/parts"
	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/transport"
)

// large is the size beyond which the values of a stream are counted in bytes, too, while they wait
// for a reader: together, they may be as large as one value may. The next one waits at its sender.
const large = 1 << 20

// inlined is the size of the largest argument or result that travels in its message. Whatever is sent to
// the same node meanwhile waits for the whole message, but only for a part of a value that goes ahead.
const inlined = 64 << 10

// MayGoAhead reports whether an argument or a result is large enough to go ahead of its message, if the
// other node knows how.
func (h *Host) MayGoAhead(value []byte) bool { return len(value) > min(inlined, h.maxPayload()) }

// goesAhead reports whether value goes ahead of its message, which is of that kind. Values of a stream
// do so only if they must: each of them would wait for the one before.
func (s *Side) goesAhead(kind actorcontext.Kind, value []byte) bool {
	if len(value) > s.host.maxPayload() || kind == actorcontext.Yield || !s.host.MayGoAhead(value) {
		return len(value) > s.host.maxPayload()
	}
	isRich, _ := s.host.IsRich(s.Peer().Node.UUID)
	return isRich
}

// counted returns how many bytes of value count.
func counted(value []byte) int {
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

// TooOld is the error for a value that does not fit into a frame, and a node that knows no other way.
func (h *Host) TooOld(node identity.NodeID, size int) error {
	return fmt.Errorf("node %v is of an older release, which takes less: %w", node, &fault.TooLarge{Size: size, Limit: h.maxPayload()})
}

// maxPayload returns the size of the largest payload that fits into a frame of the stream.
func (h *Host) maxPayload() int { return h.Port.MaxFrame() - actorcontext.Overhead }

// sendAhead sends as much of value as is possible now, and returns when to go on. If again is nil,
// the peer has all of it: send the message, which is of that kind. s.mu is held.
func (s *Side) sendAhead(kind actorcontext.Kind, value []byte) (again <-chan struct{}, err error) {
	switch {
	case s.sending == nil:
		return s.announceValue(kind, value)
	case s.sending.Is(value):
	case kind == actorcontext.Return: // It does not wait for a value that nobody may ever read, but replaces it.
		return s.announceValue(kind, value)
	default:
		return s.change(), nil // One after the other.
	}
	if limit, refused := s.sending.Refused(); refused {
		s.endAhead()
		if limit == 0 {
			return nil, s.Lost("it has lost a part of the value")
		}
		return nil, fmt.Errorf("node %v takes less: %w", s.Peer().Node, &fault.TooLarge{Size: len(value), Limit: limit})
	}
	msg := actorcontext.Message{Kind: actorcontext.Part, Seq: s.sending.Number()}
	size := min(parts.Size, s.host.maxPayload())
	for part := s.sending.Next(size); len(part) > 0; part = s.sending.Next(size) {
		if again, err = s.offerPart(&msg, part); again != nil || err != nil {
			return again, err
		}
		s.sending.Sent(part)
	}
	if !s.sending.IsThere() {
		return s.change(), nil
	}
	return nil, nil
}

// announceValue begins to send value. s.mu is held.
func (s *Side) announceValue(kind actorcontext.Kind, value []byte) (again <-chan struct{}, err error) {
	if isRich, _ := s.host.IsRich(s.Peer().Node.UUID); !isRich {
		return nil, s.host.TooOld(s.Peer().Node, len(value))
	}
	number := s.host.values.Add(1)
	msg := actorcontext.Message{Kind: actorcontext.Announce, Seq: number, Caller: s.Me(), Size: uint64(len(value)), For: kind}
	if s.isOpening() {
		msg.Target = s.Peer().UUID
	}
	again, err = s.offerPart(&msg, nil)
	if again != nil || err != nil {
		return again, err
	}
	s.sending = parts.Send(number, value)
	return s.change(), nil
}

func (s *Side) offerPart(msg *actorcontext.Message, part []byte) (again <-chan struct{}, err error) {
	var buf [256]byte
	msg.Context, msg.From = s.ID(), s.Which()
	return s.host.Port.Offer(s.Peer().Node.UUID, transport.Data, actorcontext.AppendHead(buf[:0], msg), part)
}

// endAhead lets the next value begin. s.mu is held.
func (s *Side) endAhead() {
	s.sending = nil
	s.announce()
}

// withdraw gives up value if it is on its way.
func (s *Side) withdraw(value []byte) {
	s.mu.Lock()
	sending := s.sending
	if sending == nil || !sending.Is(value) {
		s.mu.Unlock()
		return
	}
	s.endAhead()
	s.mu.Unlock()
	s.answer(actorcontext.Message{Kind: actorcontext.Withdraw, Seq: sending.Number()})
}

// ReceiveAnswer applies what the peer says of a value that this side sends ahead. Like Receive, it
// never waits.
func (s *Side) ReceiveAnswer(msg *actorcontext.Message) {
	s.mu.Lock()
	sending := s.sending
	if sending == nil || sending.Number() != msg.Seq {
		s.mu.Unlock()
		if msg.Kind != actorcontext.Refuse { // The value was withdrawn before the peer knew of it.
			s.answer(actorcontext.Message{Kind: actorcontext.Withdraw, Seq: msg.Seq})
		}
		return
	}
	var err error
	switch msg.Kind {
	case actorcontext.Take:
		err = sending.Take(msg.Size)
	case actorcontext.Got:
		err = sending.Got()
	default:
		sending.Refuse(msg.Size)
	}
	s.announce()
	s.mu.Unlock()
	if err != nil {
		s.Lose(s.Lost(err.Error()))
		s.GiveUp(err)
	}
}

// makeRoom reports whether a value of that size may join those that wait for a reader. Where old
// messages may be dropped, they make room. s.mu is held.
func (s *Side) makeRoom(size int) bool {
	if size <= large || s.leaving {
		return true
	}
	for s.box.large > 0 && s.box.large+size > s.host.Cfg.MaxMessage {
		if !s.front.drops {
			return false
		}
		s.box.drop()
		s.m.Took(s.front.taken.Add(1)) // To the machine, it is as if the reader had it. No sender waits for that.
		s.host.Count.Lagged.Add(1)
	}
	return true
}

// Postpone reports whether a large value that msg announces must not come now. If it must wait for a
// reader to take others, try is called when that may have changed. A result never waits for readers,
// nor does anything else but a Yield (rule R12). If the sender has given the value up, nothing follows.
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

// Withdrawn records that the sender of a large value has given it up.
func (s *Side) Withdrawn(number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if number >= s.expected {
		s.expect(number + 1)
	}
}

// expect forgets all large values before that one. s.mu is held.
func (s *Side) expect(number uint64) {
	if s.expected = number; s.stream != nil {
		s.box.postponed = nil
	}
}

// tookLarge makes room when a reader has taken a large value.
func (s *Side) tookLarge(size int) {
	s.mu.Lock()
	s.box.large -= size
	try := s.madeRoom()
	s.mu.Unlock()
	if try != nil {
		try()
	}
}

// madeRoom wakes who waits for room. If try is not nil, the caller must call it without s.mu, which
// is held.
func (s *Side) madeRoom() (try func()) {
	if s.twin != nil {
		s.twin.announce()
	}
	try, s.box.postponed = s.box.postponed, nil
	return try
}
