package manager

import (
	"context"

	"github.com/tandem-actors/tandem/internal/job/runs"
)

// A pace decides which messages are announced to a reader before they are sent.
type pace struct {
	ahead   int // Bytes that were sent since the reader has last answered.
	granted int // The size of the announcement that it has just answered, or zero.
}

// allows reports whether a message of that size may be sent now, and if so counts it as sent. A reader gets up to
// [runs.Large] bytes of large messages unasked. Beyond that, it must first accept an announcement of the size, so that
// a slow reader ties up little memory.
func (p *pace) allows(size int) bool {
	// The stream's own flow control bounds smaller messages. p.ahead counts the bytes sent unasked, and p.granted is
	// the size that the reader accepted.
	if size > blockSize {
		if p.ahead+size <= runs.Large {
			p.ahead += size
		} else if size > p.granted {
			return false
		}
	}
	// An acceptance holds for one message only.
	p.granted = 0
	return true
}

// grant records that the reader has handled all messages, and asks for one of that size.
func (p *pace) grant(size int) { *p = pace{granted: size} }

// reserveCopy waits until the manager has room for its copy of a message of that size. The caller calls release when
// the message is sent.
func (m *Manager) reserveCopy(ctx context.Context, size int) (release func(), err error) {
	// Small messages are not counted, because each reader has only a bounded amount of them in flight.
	if size <= runs.Large {
		return func() {}, nil
	}
	// A message that exceeds the whole budget takes all of it, instead of waiting forever.
	weight := min(int64(size), m.limits.copies())
	if err := m.copies.Acquire(ctx, weight); err != nil {
		return nil, err
	}
	return func() { m.copies.Release(weight) }, nil
}
