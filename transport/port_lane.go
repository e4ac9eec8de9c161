package transport

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// These limits say how many bytes may be queued in a lane. A lane below its limit accepts a frame of any
// size, so that small frames cannot starve a large one.
const (
	controlQueueLimit = 4 << 20 // doubled for frames of at most smallControl bytes, and tripled for tinyControl
	smallControl      = 4 << 10
	tinyControl       = 32
	dataQueueLimit    = 1 << 20
)

const (
	// maxWindow limits the unacknowledged bytes of a lane. A lane with a full window publishes no new
	// batches, so its queue fills up. On a slow link the window is smaller; see pace.
	maxWindow = 4 << 20

	// batchCost is the fixed overhead that each batch adds to the window, besides its frames.
	batchCost = 256

	// A lane that gets no acknowledgment resends its oldest batch after minRetryDelay. The delay then doubles
	// each time, up to maxRetryDelay. On a slow link it starts higher; see pace.retryTimeout.
	minRetryDelay = 200 * time.Millisecond

	maxRetryDelay = time.Second

	// rewindDelay is how long further reports of the same gap are ignored, so that the window is resent only
	// once.
	rewindDelay = 20 * time.Millisecond
)

// A batch collects frames that travel in one message, and is kept until the peer acknowledges it.
// port_batch.go describes the format. The frames begin at data[batchHeader:]. The header varies in length,
// and is written directly before them each time the batch is published.
type batch struct {
	data      []byte
	frames    int       // how many frames data holds
	needsAck  bool      // at least one frame is not a heartbeat, so Port.Heard waits for it
	serial    uint64    // orders all batches of the port
	number    uint64    // the sequence number in its epoch and class; zero while queued
	takenAt   time.Time // when the batch entered the window
	isResent  bool      // taken more than once, so its round-trip time is ambiguous
	isTail    bool      // see probeTail
	published bool      // the bus has accepted it at least once
	inFlight  bool      // a goroutine is publishing it, so data must not be reused
	dropped   bool      // released; data is reused once inFlight is false
	next      *batch    // links lane.waiting or lane.window
}

func (b *batch) link() **batch { return &b.next }

// cost returns how many bytes of the window b occupies.
func (b *batch) cost() int { return len(b.data) - batchHeader + batchCost }

// A lane is the send queue and sliding window for one peer and one class. A batch starts in waiting. When it
// is first published, it gets a number and moves to window. It stays there for resending until the peer
// acknowledges it.
type lane struct {
	peer           *peer
	class          Class
	subject, reply string

	waiting list[*batch]  // batches that have no number yet, oldest first
	size    int           // bytes in waiting
	room    chan struct{} // closed when size falls to half the limit; nil if no sender waits

	window list[*batch] // unacknowledged batches, numbered acked+1 to last
	cost   int          // total cost of window
	pace   pace         // limits cost; see windowSize
	acked  uint64       // the highest number that the peer has acknowledged
	last   uint64       // the highest number assigned

	// resendNext is the next batch of window to resend, or nil. Resends go before waiting batches.
	resendNext *batch

	// probe is the number of a batch that is resent alone after a timeout, or zero. The rest of the window is
	// resent only if the peer's answer shows that it is missing.
	probe uint64

	retry        time.Duration // the current retransmission timeout
	retryAt      time.Time     // when that timeout expires
	waitingSince time.Time     // when the wait for the next acknowledgment began
	rewindTime   time.Time     // when rewind was last called
	rewindAcked  uint64        // acked at rewindTime

	isReady bool  // the lane is in table.ready
	next    *lane // links table.ready
}

func (l *lane) link() **lane { return &l.next }

func newLane(p *peer, realm string, self identity.UUID, class Class) lane {
	l := lane{peer: p, class: class, subject: classSubject(realm, p.id, class, self.String()), retry: minRetryDelay}
	// A reply subject makes the broker report when the peer has no subscription. One class is enough for
	// that.
	if class == Control {
		l.reply = noRespondersSubject(realm, self, p.id.String())
	}
	return l
}

// isFull reports whether the lane has no space for a frame of that size. The control lane reserves as much
// space again for small frames, because large frames start work and small ones end it. It does so once more
// for acknowledgments and heartbeats, whose senders cannot wait for room. The data lane stays full for all
// senders while one of them waits for room. Otherwise new senders could starve the one that waits.
func (l *lane) isFull(size int) bool {
	switch {
	case l.class == Data:
		return l.size >= l.queueLimit() || l.room != nil
	case size <= tinyControl:
		return l.size >= 3*l.queueLimit()
	case size <= smallControl:
		return l.size >= 2*l.queueLimit()
	}
	return l.size >= l.queueLimit()
}

// queueLimit returns the number of waiting bytes at which the lane counts as full; see isFull.
func (l *lane) queueLimit() int {
	if l.class == Data {
		return dataQueueLimit
	}
	return controlQueueLimit
}

// roomChan returns a channel that is closed when the full lane has room again.
func (l *lane) roomChan() <-chan struct{} {
	if l.room == nil {
		l.room = make(chan struct{})
	}
	return l.room
}

// wake wakes the senders that wait for room, so that they try again.
func (l *lane) wake() {
	if l.room != nil {
		close(l.room)
		l.room = nil
	}
}

// maySend reports whether the lane has a batch to resend, or a new batch and space in its window.
func (l *lane) maySend() bool {
	return l.resendNext != nil || l.waiting.first != nil && l.cost < l.windowSize()
}

// windowSize returns how many bytes may be unacknowledged. Small control frames get the full window even on a
// slow link, because a node that shuts down sends all its cancels at once. A batch must be waiting.
func (l *lane) windowSize() int {
	if b := l.waiting.first; l.class == Control && len(b.data) <= max(b.frames, 1)*fullPacket {
		return maxWindow
	}
	return l.pace.window()
}

// take returns the next batch to publish: a resend if one is due, and otherwise the oldest waiting batch,
// which it numbers and moves to the window. maySend must be true.
func (l *lane) take(now time.Time) *batch {
	if b := l.resendNext; b != nil {
		b.isResent = true
		l.resendNext = b.next
		if l.probe == b.number { // A probe is resent alone.
			l.resendNext = nil
		}
		return b
	}
	b := l.waiting.pop()
	l.size -= len(b.data)
	if l.size <= l.queueLimit()/2 {
		l.wake()
	}
	l.last++
	b.number, b.takenAt = l.last, now
	if l.window.first == nil { // Otherwise the timer is already running for an older batch.
		l.awaitAck(now)
	}
	l.window.push(b)
	l.cost += b.cost()
	l.pace.sent(now, l.cost)
	return b
}

// putBack makes the lane resend from b onward, after the bus has refused b.
func (l *lane) putBack(b *batch) {
	if l.resendNext == nil || b.number < l.resendNext.number { // Do not skip an older batch that is due for a resend.
		l.resendNext, l.probe = b, 0
	}
}

// acknowledge handles an acknowledgment for the current epoch: everything up to number has
// arrived. If resend is set, something after it has not. It calls done for each batch that need not
// be kept. An acknowledgment of something that was never sent is ignored.
func (l *lane) acknowledge(now time.Time, number uint64, resend bool, done func(*batch)) {
	if number < l.acked || number > l.last {
		return // The acknowledgment is outdated or invalid.
	}
	if number > l.acked {
		l.advance(now, number, done)
	}
	isRepeated := l.rewindAcked == l.acked && now.Sub(l.rewindTime) < rewindDelay
	if resend && !isRepeated {
		l.rewind(now)
	}
}

// advance slides the window past number, which the peer has acknowledged, and calls done for each batch that
// leaves the window.
func (l *lane) advance(now time.Time, number uint64, done func(*batch)) {
	probe, skipTo := l.probe, l.resendNext != nil && l.resendNext.number <= number
	l.acked = number
	l.probe = 0
	l.peer.ackedAt = now
	inFlight := l.cost
	if oldest := l.window.first; oldest != nil { // A closed port has none.
		l.peer.gauge.Add(now, now.Sub(oldest.takenAt), l.peer.movedAt.After(oldest.takenAt))
	}
	for b := l.window.first; b != nil && b.number <= number; b = l.window.first {
		l.window.pop()
		l.cost -= b.cost()
		// Only the newest batch with frames is measured: older ones have also waited for it.
		if !b.isTail && l.isNewestAcked(b, number) {
			l.pace.acknowledged(now.Sub(b.takenAt), b.isResent, inFlight-l.cost, inFlight, number, l.last)
		}
		done(b)
	}
	l.pace.correctMinRTT(l.peer.lanes[Control].pace.minRTT)
	if skipTo { // The batch that was to be resent next has arrived, so go on with the oldest that has not.
		l.resendNext = l.window.first
	}
	l.awaitAck(now)
	if probe == number { // The peer has the probe but nothing after it, so the rest of the window was lost.
		l.rewind(now)
	}
}

// isNewestAcked reports whether the acknowledgment of number covers no batch after b, except for a tail probe. b has
// just left the window.
func (l *lane) isNewestAcked(b *batch, number uint64) bool {
	return b.number == number || b.number+1 == number && l.window.first.isTail
}

// awaitAck restarts the retransmission timer.
func (l *lane) awaitAck(now time.Time) {
	l.waitingSince, l.retry = now, l.pace.retryTimeout()
	l.retryAt = now.Add(l.retry)
}

// rewind schedules the whole window for resending.
func (l *lane) rewind(now time.Time) {
	l.resendNext, l.probe = l.window.first, 0
	l.rewindTime, l.rewindAcked = now, l.acked
	l.retryAt = now.Add(l.retry)
}

// retryIfDue schedules a probe if the retransmission timeout has expired. It returns when
// to call it next. The window must not be empty.
func (t *table) retryIfDue(now time.Time, l *lane) time.Time {
	if now.Before(l.retryAt) {
		return l.retryAt
	}
	l.retry = min(2*l.retry, maxRetryDelay)
	l.retryAt = now.Add(l.retry)
	if l.resendNext != nil { // A resend is already under way.
		return l.retryAt
	}
	if l.isBulky() {
		t.probeTail(l)
	} else {
		l.resendNext, l.probe = l.window.first, l.window.first.number
	}
	return l.retryAt
}

// restart resets the numbering for a new epoch. It also resets the pace, because the network path to the
// peer may have changed.
func (l *lane) restart() {
	l.acked = 0
	l.last = 0
	l.pace = pace{}
}

// clear empties the lane, for a new epoch. It calls done for each batch.
func (l *lane) clear(done func(*batch)) {
	for _, list := range []*list[*batch]{&l.window, &l.waiting} {
		for b := list.pop(); b != nil; b = list.pop() {
			done(b)
		}
	}
	l.size, l.cost = 0, 0
	l.restart()
	l.resendNext, l.probe = nil, 0
	l.wake()
}
