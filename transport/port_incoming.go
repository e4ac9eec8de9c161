package transport

import "time"

// An acknowledgment normally waits for a batch in the other direction to carry it. It is sent alone when one
// of the first three limits is reached.
const (
	ackDelay   = 25 * time.Millisecond // time since the first unacknowledged batch
	ackBytes   = 256 << 10             // unacknowledged bytes of one class
	ackBatches = 32                    // unacknowledged batches of one class

	// gapReportInterval is the minimum time between two reports of the same missing batch.
	gapReportInterval = 100 * time.Millisecond
)

// A batchResult says what to do with a batch that has arrived.
type batchResult uint8

const (
	batchAccepted  batchResult = iota // the batch is the next in order: deliver its frames
	batchDuplicate                    // it was received before, or its epoch is over: drop it
	batchGap                          // an earlier batch is missing: drop it
)

// An incoming tracks what a peer sends to this node: which batches have been received, and which
// acknowledgments are due. It does no I/O and has no clock.
//
// The frames of an epoch are received once and in order. A batch is accepted only if it is the
// next one, and an epoch only if it is newer than all before.
type incoming struct {
	epoch   uint64 // the peer's newest epoch; zero before the first
	classes [2]incomingClass
}

// An incomingClass is the receive state of one class in the current epoch.
type incomingClass struct {
	last           uint64    // the number of the last batch received, in order
	bytes, batches int       // received since the last ack
	due            time.Time // the deadline for the next ack; zero if none is pending
	resend         bool      // the next ack reports a gap
	gapAt          uint64    // the number of the batch that was last reported missing
	gapTime        time.Time // when it was reported
	burst          int       // bytes since the peer has last paused; its window grows with them
	bulkAt         time.Time // when much data was last unacknowledged
}

// receive records a numbered batch of size bytes, and schedules its acknowledgment. If lost is set, the batch
// begins a dirty epoch: the missing frames of earlier epochs will never arrive.
func (in *incoming) receive(now time.Time, class Class, h *header, size int) (v batchResult, lost bool) {
	if h.epoch < in.epoch {
		return batchDuplicate, false // The peer has left that epoch and needs no ack.
	}
	if h.epoch > in.epoch {
		*in = incoming{epoch: h.epoch}
		lost = h.dirty
	}
	c := &in.classes[class]
	switch {
	case h.number <= c.last:
		c.scheduleAck(now) // The peer resent the batch, so the ack may have been lost.
		return batchDuplicate, lost
	case h.number > c.last+1:
		c.reportGap(now)
		return batchGap, lost
	}
	c.last++
	c.bytes += size
	c.batches++
	c.countBurst(now, size)
	c.resend = false // Any gap that was to be reported has been filled.
	c.scheduleAck(now)
	return batchAccepted, lost
}

// countBurst makes the first acknowledgments of a burst urgent, so that a small window grows without ackDelay.
func (c *incomingClass) countBurst(now time.Time, size int) {
	if c.bytes <= bulk {
		return
	}
	if now.Sub(c.bulkAt) > paceLasts {
		c.burst = 0
	}
	c.burst, c.bulkAt = min(c.burst+size, 4*ackBytes), now
}

// scheduleAck makes an acknowledgment due after ackDelay, unless one is already pending.
func (c *incomingClass) scheduleAck(now time.Time) {
	if c.due.IsZero() {
		c.due = now.Add(ackDelay)
	}
}

// reportGap schedules an urgent acknowledgment that asks for a resend. If the same gap was reported within
// gapReportInterval, it schedules only an ordinary one.
func (c *incomingClass) reportGap(now time.Time) {
	c.scheduleAck(now)
	if c.gapAt == c.last+1 && now.Sub(c.gapTime) < gapReportInterval {
		return
	}
	c.resend = true
	c.gapAt = c.last + 1
	c.gapTime = now
}

// isUrgent reports whether an acknowledgment should be sent now.
func (in *incoming) isUrgent() bool {
	for i := range in.classes {
		if c := &in.classes[i]; c.resend || c.bytes >= max(initialWindow/2, c.burst/4) || c.batches >= ackBatches {
			return true
		}
	}
	return false
}

// due returns when an acknowledgment must be sent, or zero if none is due.
func (in *incoming) due() time.Time {
	return earlier(in.classes[Control].due, in.classes[Data].due)
}

// takeAcks returns and clears the pending acknowledgments, even before their deadline. The caller must send
// them, or pass them to returnAcks.
func (in *incoming) takeAcks() (acks [2]ack) {
	for i := range in.classes {
		if c := &in.classes[i]; !c.due.IsZero() {
			acks[i] = ack{in.epoch, c.last, c.resend}
			c.due = time.Time{}
			c.resend = false
			c.bytes = 0
			c.batches = 0
		}
	}
	return acks
}

// returnAcks schedules acknowledgments again that could not be sent.
func (in *incoming) returnAcks(now time.Time, acks [2]ack) {
	for i, a := range acks {
		if a.epoch == in.epoch && a.epoch != 0 { // The ack of an epoch that has ended meanwhile is useless.
			in.classes[i].scheduleAck(now)
			in.classes[i].resend = in.classes[i].resend || a.resend
		}
	}
}

// requestResend schedules acknowledgments that ask the peer to resend the unacknowledged batches of both
// classes.
func (in *incoming) requestResend(now time.Time) {
	for i := range in.classes {
		in.classes[i].scheduleAck(now)
		in.classes[i].resend = in.epoch != 0 // Without an epoch, there is nothing to resend.
	}
}

// earlier returns the earlier of two times. Zero times do not count.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
