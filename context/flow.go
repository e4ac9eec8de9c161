package actorcontext

import (
	"github.com/tandem-actors/tandem/fault"
)

// A Buffer says how many received messages a side holds for a slow reader, and what happens when one more
// arrives. The receiver chooses it. The sender learns only how much credit it has, if any.
type Buffer struct {
	// Size is the capacity in messages, at most 1,048,576. If zero, it is 64.
	Size int
	// Overrun is what happens when Size messages wait and one more comes. If
	// zero, it is OverrunFails.
	Overrun OverrunPolicy
}

// An OverrunPolicy says what happens when a reader is too slow.
type OverrunPolicy uint8

// The overrun policies.
const (
	// OverrunFails ends the context with an Overrun. No message is lost silently, and the sender never waits.
	OverrunFails OverrunPolicy = iota
	// OverrunDrops drops the oldest message that waits. The reader gets a Lagged
	// in its place and may read on.
	OverrunDrops
	// OverrunBlocks makes the sender wait until the reader has made room. The sender is told in
	// advance how much it may send.
	OverrunBlocks
	// OverrunAdapts is OverrunBlocks with more room for small messages: up to 16 times Size, as long
	// as they take less than 4 MiB.
	OverrunAdapts
	numPolicies
)

// String returns the policy's name.
func (p OverrunPolicy) String() string {
	if p >= numPolicies {
		return "unknown"
	}
	return [...]string{"fails", "drops", "blocks", "adapts"}[p]
}

// defaultSize is the Size of a zero Buffer.
//
// Limit (calls): Unread messages of a stream: {}, or up to {maxGrowth} times as many small ones. The sender waits.
// Setting: `limits.buffer`.
const defaultSize = 64

// WithDefaults returns b with its zero fields filled in.
func (b Buffer) WithDefaults() Buffer {
	if b.Size == 0 {
		b.Size = defaultSize
	}
	return b
}

// MaxBuffer is the largest Size of a Buffer.
const MaxBuffer = 1 << 20

// IsValid reports whether Size is in range and Overrun is a known policy.
func (b Buffer) IsValid() bool {
	return b.Size >= 0 && b.Size <= MaxBuffer && b.Overrun < numPolicies
}

// A flow is the flow control of one side. It counts Yields in both directions. The zero flow has no credit
// limits.
type flow struct {
	buffer Buffer

	sent  uint64 // Yields sent.
	limit uint64 // Total Yields that the peer allows this side to send; 0 is no limit.

	got     uint64 // Yields received.
	size    uint64 // Total bytes of recent Yields. size/sized is their average size.
	sized   uint64 // The number of Yields that size covers.
	taken   uint64 // Received Yields that the reader has taken.
	dropped uint64 // Received Yields that the reader will never get.
	granted uint64 // Total Yields that this side allows the peer to send; 0 is no limit.
	reading bool   // The local task has begun to read the stream.
	awaits  bool   // The local task waits for the context to end; see Machine.Awaits.
}

// credit returns the initial credit to announce to the peer, and records it as granted. It is 0, for no
// limit, unless the policy makes the sender wait.
func (f *flow) credit() uint64 {
	if f.buffer.Overrun >= OverrunBlocks && f.granted == 0 {
		f.granted = uint64(f.buffer.Size)
	}
	return f.granted
}

// allow records how many Yields the peer allows this side to send in total. Grants may arrive out of order,
// so a smaller limit is ignored.
func (f *flow) allow(limit uint64) { f.limit = max(f.limit, limit) }

// isSpent reports whether a Yield must wait for a grant.
func (f *flow) isSpent() bool { return f.limit != 0 && f.sent >= f.limit }

// isExceeded reports whether the peer has used all its credit, so that another Yield would violate R12.
func (f *flow) isExceeded() bool { return f.granted != 0 && f.got >= f.granted }

// isFull reports whether no more messages may wait for the reader. A buffer whose sender needs
// credit is never full.
func (f *flow) isFull() bool {
	return f.buffer.Overrun < OverrunBlocks && f.got-f.taken-f.dropped >= uint64(f.buffer.Size)
}

// take records how many messages the reader has taken in total. It reports whether to send a Grant, which is
// due once at most half of the capacity is granted and not yet taken.
func (f *flow) take(total uint64) bool {
	f.taken = max(f.taken, total)
	room := f.room()
	if f.granted == 0 || f.granted-f.taken > room/2 {
		return false
	}
	f.granted = max(f.granted, f.taken+room)
	f.size, f.sized = f.size/2, f.sized/2 // Halving both gives newer messages more weight in the average.
	return true
}

// With OverrunAdapts, a buffer grows to at most maxGrowth times its Size, as long as the messages fit into
// roomBytes.
const (
	maxGrowth = 16
	roomBytes = 4 << 20
)

// room returns the current capacity of the buffer, in messages.
func (f *flow) room() uint64 {
	size := uint64(f.buffer.Size)
	if f.buffer.Overrun != OverrunAdapts || f.size == 0 || f.sized == 0 {
		return size
	}
	return min(max(roomBytes*f.sized/f.size, size), maxGrowth*size)
}

// Buffer returns the buffer that this side was given. It never changes.
func (m *Machine) Buffer() Buffer { return m.flow.buffer }

// GrantEvery returns how many messages the reader may take between two calls of [Machine.Took], so that
// Grants are sent in time. It returns 0 if this side never sends Grants.
func (m *Machine) GrantEvery() uint64 {
	if m.flow.buffer.Overrun < OverrunBlocks {
		return 0
	}
	return uint64(max(1, m.flow.buffer.Size/2))
}

// IsFull reports whether one more Yield would overrun the buffer. The answer is based on the last call of
// [Machine.Took], and the reader may have taken more since.
func (m *Machine) IsFull() bool { return m.flow.isFull() }

// unbounded is a Grant so large that it removes the limit.
const unbounded = 1 << 62

// Awaits records that the local task waits for the context to end, and so might not read the stream. With
// [OverrunAdapts], the two tasks could then deadlock. Once the peer has used all its credit, the machine
// therefore lifts the limit and switches to [OverrunFails].
func (m *Machine) Awaits() Do {
	f := &m.flow
	if f.buffer.Overrun != OverrunAdapts || f.granted == 0 {
		return 0
	}
	if m.closed || sends[m.state][Grant] == illegal { // More credit would be of no use, or cannot be sent.
		return 0
	}
	f.awaits = true
	if f.got < f.granted {
		return 0
	}
	f.buffer = Buffer{Size: max(f.buffer.Size, int(f.got-f.taken)), Overrun: OverrunFails}
	f.granted = unbounded
	return SendGrant
}

// Reading records that the local task has begun to read the stream. An Overrun error reports that.
func (m *Machine) Reading() { m.flow.reading = true }

// Moved returns how many Yields were sent and received, and how many of the received ones were dropped.
func (m *Machine) Moved() (sent, got, dropped uint64) {
	return m.flow.sent, m.flow.got, m.flow.dropped
}

// overrun returns the error for a message that does not fit into the buffer (scenario K-02).
func (m *Machine) overrun() error {
	f := &m.flow
	return &fault.Overrun{
		Sender: m.about.Peer, Receiver: m.about.Me, Context: m.about.Context, Endpoint: m.about.Endpoint,
		Capacity: f.buffer.Size, Queued: int(f.got - f.taken - f.dropped), StreamOpen: f.reading, Policy: f.buffer.Overrun.String(),
	}
}
