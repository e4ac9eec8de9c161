package transport

import "time"

// When an acknowledgment is sent alone, because there is no batch in the other direction to carry
// it.
const (
	ackDelay   = 25 * time.Millisecond // after the first batch that is not acknowledged
	ackBytes   = 256 << 10
	ackBatches = 32

	// regapDelay is how long the same batch must be missing before it is
	// reported again.
	gapReportInterval = 100 * time.Millisecond
)

// A verdict says what happens with a batch that has arrived.
type batchResult uint8

const (
	batchAccepted  batchResult = iota // it is the next: its frames are received
	batchDuplicate                    // it was received before, or belongs to a session that is over
	batchGap                          // one before it is missing
)

// An incoming tracks what a peer sends to this node: which batches have been received, and which
// acknowledgments are due. It does no I/O and has no clock.
//
// The frames of a session are received once and in order. A batch is accepted only if it is the
// next one, and a session only if it is newer than all before.
type incoming struct {
	session uint64 // the newest; zero before the first
	classes [2]incomingClass
}

type incomingClass struct {
	last           uint64    // the number of the last batch received, in order
	bytes, batches int       // received since the last ack
	due            time.Time // when an ack must have left; zero if nothing is to be said
	resend         bool      // the next ack reports a gap
	gapAt          uint64    // the number after which a gap was reported last,
	gapTime        time.Time // and when
}

// step handles a numbered batch of that size. If lost is set, frames of earlier sessions that have
// not been received never will be.
func (in *incoming) receive(now time.Time, class Class, h *header, size int) (v batchResult, lost bool) {
	if h.session < in.session {
		return batchDuplicate, false // Nobody waits for an ack of it.
	}
	if h.session > in.session {
		*in = incoming{session: h.session}
		lost = h.dirty
	}
	c := &in.classes[class]
	switch {
	case h.number <= c.last:
		c.scheduleAck(now) // The ack did not arrive.
		return batchDuplicate, lost
	case h.number > c.last+1:
		c.reportGap(now)
		return batchGap, lost
	}
	c.last++
	c.bytes += size
	c.batches++
	c.resend = false
	c.scheduleAck(now)
	return batchAccepted, lost
}

// owe schedules an acknowledgment.
func (c *incomingClass) scheduleAck(now time.Time) {
	if c.due.IsZero() {
		c.due = now.Add(ackDelay)
	}
}

// miss schedules an urgent acknowledgment that reports the gap after the last batch, unless the
// same gap was reported a moment ago.
func (c *incomingClass) reportGap(now time.Time) {
	c.scheduleAck(now)
	if c.gapAt == c.last+1 && now.Sub(c.gapTime) < gapReportInterval {
		return
	}
	c.resend, c.gapAt, c.gapTime = true, c.last+1, now
}

// isUrgent reports whether an acknowledgment should be sent now.
func (in *incoming) isUrgent() bool {
	for i := range in.classes {
		if c := &in.classes[i]; c.resend || c.bytes >= ackBytes || c.batches >= ackBatches {
			return true
		}
	}
	return false
}

// due returns when an acknowledgment must be sent, or zero if none is due.
func (in *incoming) due() time.Time {
	return earlier(in.classes[Control].due, in.classes[Data].due)
}

// takeAcks returns the acknowledgments that are due. The caller sends them.
func (in *incoming) takeAcks() (acks [2]ack) {
	for i := range in.classes {
		if c := &in.classes[i]; !c.due.IsZero() {
			acks[i] = ack{in.session, c.last, c.resend}
			c.due, c.resend, c.bytes, c.batches = time.Time{}, false, 0, 0
		}
	}
	return acks
}

// returnAcks schedules acknowledgments again that could not be sent.
func (in *incoming) returnAcks(now time.Time, acks [2]ack) {
	for i, a := range acks {
		if a.session == in.session && a.session != 0 {
			in.classes[i].scheduleAck(now)
			in.classes[i].resend = in.classes[i].resend || a.resend
		}
	}
}

// askAgain asks the peer to repeat whatever did not arrive.
func (in *incoming) requestResend(now time.Time) {
	for i := range in.classes {
		in.classes[i].scheduleAck(now)
		in.classes[i].resend = in.session != 0
	}
}

// earlier returns the earlier of two times. Zero times do not count.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
