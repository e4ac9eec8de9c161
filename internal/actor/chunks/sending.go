// Package chunks carries values that do not fit into one frame, or would hold up others. They travel
// ahead of their messages, in parts, and the message of such a value has no payload of its own. The
// package is a pure state machine: no goroutine, no clock, no lock, no I/O. Package driver sends the
// parts, package engine receives them.
//
//	the sender's side                the receiver's node
//
//	Announce: how large it is   →    waits until the node has room
//	                            ←    Take: so much of it may be sent
//	Part, Part, Part            →
//	                            ←    Take: more of it may be sent
//	Part, Part                  →
//	                            ←    Got: all of it is here
//	the message, marked Ahead   →    gets the value as its payload
//
// Parts are data, and few of them are under way at a time: other messages get in between, and
// control messages overtake them. Each side of a context sends one such value after the other. If it
// gives up, it sends Withdraw. The receiver may answer Refuse.
package chunks

import "fmt"

const (
	// Size is how many bytes a part has. With what a batch adds, it just fits into one buffer of
	// the transport.
	Size = 32<<10 - 256

	// Window is how many bytes of a value are under way at most.
	Window = 256 << 10

	// maxUnderWay limits the bytes in flight to a node, for all values together. Other messages to the node may
	// wait behind that much, which takes 20 ms at 100 Mbit/s. With more than 16 values in transit, each still
	// gets minWindow.
	maxUnderWay = 256 << 10
	minWindow   = 16 << 10
)

// A Sending is a value on its way to another node.
type Sending struct {
	number  uint64  // Identifies the value in all messages about it.
	value   []byte  // It is not copied, so it must not change meanwhile.
	sent    int     // How many bytes have been sent.
	allowed int     // How many bytes the peer has allowed so far.
	isThere bool    // Whether the peer has confirmed the whole value.
	refused *uint64 // The Size in the peer's Refuse message, or nil.
}

// Send returns the sender's state for a value that was announced under number.
func Send(number uint64, value []byte) *Sending { return &Sending{number: number, value: value} }

// Number returns the number under which the value was announced.
func (s *Sending) Number() uint64 { return s.number }

// Is reports whether value is the same slice as the one being sent, not just an equal one. That tells a sender's
// retry from another goroutine's value.
func (s *Sending) Is(value []byte) bool {
	return len(value) == len(s.value) && len(value) > 0 && &value[0] == &s.value[0]
}

// Next returns the next part, of at most size bytes. It is empty if the peer allows no more for now. It returns the
// same part until Sent is called, so the caller can retry when the port is full.
func (s *Sending) Next(size int) []byte {
	return s.value[s.sent:min(s.sent+size, s.allowed)]
}

// Sent records that part has been sent.
func (s *Sending) Sent(part []byte) { s.sent += len(part) }

// Take handles the peer's Take message, which allows the first size bytes of the value to be sent. It returns an
// error unless size is above the previous one and within the value.
func (s *Sending) Take(size uint64) error {
	if size <= uint64(s.allowed) || size > uint64(len(s.value)) {
		return fmt.Errorf("the peer takes %d bytes of %d, after %d", size, len(s.value), s.allowed)
	}
	s.allowed = int(size)
	return nil
}

// Got handles the peer's Got message, which confirms that the whole value has arrived. It returns an error if part
// of the value has not been sent yet.
func (s *Sending) Got() error {
	if s.sent < len(s.value) {
		return fmt.Errorf("the peer has got %d bytes, of which %d were sent", len(s.value), s.sent)
	}
	s.isThere = true
	return nil
}

// IsThere reports whether the peer has all of the value.
func (s *Sending) IsThere() bool { return s.isThere }

// Refuse handles the peer's Refuse message. limit is the size of the largest value that the peer accepts, or 0 if
// the peer has lost a part of this one.
func (s *Sending) Refuse(limit uint64) { s.refused = &limit }

// Refused reports whether the peer has refused the value. limit is the largest size that the peer accepts, or 0 if it
// has lost the value.
func (s *Sending) Refused() (limit int, refused bool) {
	if s.refused == nil {
		return 0, false
	}
	return int(*s.refused), true
}
