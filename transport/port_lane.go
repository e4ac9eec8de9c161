package transport

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// How many bytes wait for one peer before its lane is full. Below that, a lane accepts one more
// frame of any size, so that small frames cannot keep a large one out for ever.
const (
	controlQueueLimit = 4 << 20 // and as much again for frames up to smallControl
	smallControl      = 4 << 10
	dataQueueLimit    = 1 << 20
)

const (
	// windowBound is how many bytes of a lane may be published and not yet
	// acknowledged, at most; then the lane publishes nothing new, and fills up.
	// On a slow link it is less, see pace.
	maxWindow = 4 << 20
	// batchCost is what a batch counts besides its frames.
	batchCost = 256

	// A lane that hears nothing of what it has published sends the oldest
	// batch again after firstRetry, and then after twice as long each time, up
	// to lastRetry. Where acknowledgments take long, it begins with twice the
	// time that the last one has taken.
	minRetryDelay = 200 * time.Millisecond
	maxRetryDelay = time.Second
	// rewindDelay keeps two reports of one gap from having all sent twice.
	rewindDelay = 20 * time.Millisecond
)

// A batch is a message under construction, or kept until its receiver has
// acknowledged it; see port_batch.go for its format. Its frames begin at
// data[batchHeader:]; the header is written before them when it is published.
type batch struct {
	data      []byte
	frames    int
	needsAck  bool      // at least one frame is more than a heartbeat
	serial    uint64    // counts the batches of the port
	number    uint64    // in its session and class, from when it is first published
	takenAt   time.Time // when it was first to be published
	isResent  bool      // it was to be published again
	published bool      // the bus has taken it at least once
	inFlight  bool      // it is being published: do not reuse data
	dropped   bool      // it is not needed any more; reuse data when not in flight
	next      *batch    // in its lane
}

func (b *batch) link() **batch { return &b.next }

func (b *batch) cost() int { return len(b.data) - batchHeader + batchCost }

// A lane is what a node sends to one peer in one class. Batches wait in the
// order of their frames, get a number, stay in the window until they have been
// acknowledged, and are published again if need be.
type lane struct {
	peer           *peer
	class          Class
	subject, reply string

	waiting list[*batch]
	size    int           // bytes waiting
	room    chan struct{} // closed when half of the bound is free again; nil if nobody waits

	window list[*batch] // the numbers acked+1 to last
	cost   int          // of the window
	pace   pace         // how large that may be
	acked  uint64
	last   uint64

	resendNext   *batch        // in the window: what to publish next, before what waits
	probe        uint64        // if again is sent alone, as a probe: its number, until the peer answers
	retry        time.Duration // how long to wait for an ack
	retryAt      time.Time     // when to send again
	waitingSince time.Time     // when the last ack came, or the wait for one began
	rewindTime   time.Time     // when again was last set to the first, on a report
	rewindAcked  uint64        // and the number acknowledged then

	isReady bool // in the queue of lanes to be served
	next    *lane
}

func (l *lane) link() **lane { return &l.next }

func newLane(p *peer, realm string, self identity.UUID, class Class) lane {
	l := lane{peer: p, class: class, subject: classSubject(realm, p.id, class, self.String()), retry: minRetryDelay}
	if class == Control { // One class is enough to learn that nobody subscribes.
		l.reply = noRespondersSubject(realm, self, p.id.String())
	}
	return l
}

// isFull reports whether the lane has no space for a frame of that size. The control lane reserves
// as much space again for small frames, because large frames start work and small ones end it. The
// data lane is full for everybody while somebody waits for room. Otherwise newcomers could keep it
// full.
func (l *lane) isFull(size int) bool {
	switch {
	case l.class == Data:
		return l.size >= l.queueLimit() || l.room != nil
	case size <= smallControl:
		return l.size >= 2*l.queueLimit()
	}
	return l.size >= l.queueLimit()
}

// bound is how many bytes may wait, at least.
func (l *lane) queueLimit() int {
	if l.class == Data {
		return dataQueueLimit
	}
	return controlQueueLimit
}

// vacancy returns a channel that is closed when the lane, which is full, has room again.
func (l *lane) roomChan() <-chan struct{} {
	if l.room == nil {
		l.room = make(chan struct{})
	}
	return l.room
}

// wake lets everyone who waits for room try again.
func (l *lane) wake() {
	if l.room != nil {
		close(l.room)
		l.room = nil
	}
}

// maySend reports whether there is something to publish.
func (l *lane) maySend() bool {
	return l.resendNext != nil || l.waiting.first != nil && l.cost < l.windowSize()
}

// windowSize is how many bytes may be under way. Control has its whole window on a slow link, too: a node
// that closes sends all its cancels at once.
func (l *lane) windowSize() int {
	if l.class == Control {
		return maxWindow
	}
	return l.pace.window()
}

// take returns the batch to publish next; maySend holds.
func (l *lane) take(now time.Time) *batch {
	if b := l.resendNext; b != nil {
		b.isResent = true
		l.resendNext = b.next
		if l.probe == b.number {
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
	if l.window.first == nil {
		l.awaitAck(now)
	}
	l.window.push(b)
	l.cost += b.cost()
	return b
}

// refused puts back b, which the bus did not accept. It is published next, and then what follows
// it.
func (l *lane) putBack(b *batch) {
	if l.resendNext == nil || b.number < l.resendNext.number {
		l.resendNext, l.probe = b, 0
	}
}

// acknowledge handles an acknowledgment for the current session: everything up to number has
// arrived. If resend is set, something after it has not. It calls done for each batch that need not
// be kept. An acknowledgment of something that was never sent is ignored.
func (l *lane) acknowledge(now time.Time, number uint64, resend bool, done func(*batch)) {
	if number < l.acked || number > l.last {
		return // Late, or nonsense.
	}
	if number > l.acked {
		l.advance(now, number, done)
	}
	isRepeated := l.rewindAcked == l.acked && now.Sub(l.rewindTime) < rewindDelay
	if resend && !isRepeated {
		l.rewind(now)
	}
}

func (l *lane) advance(now time.Time, number uint64, done func(*batch)) {
	probe, skipTo := l.probe, l.resendNext != nil && l.resendNext.number <= number
	l.acked, l.probe, l.peer.ackedAt = number, 0, now
	inFlight := l.cost
	for b := l.window.first; b != nil && b.number <= number; b = l.window.first {
		l.window.pop()
		l.cost -= b.cost()
		if b.number == number {
			l.pace.acknowledged(now.Sub(b.takenAt), b.isResent, inFlight-l.cost, inFlight, number, l.last)
		}
		done(b)
	}
	if skipTo {
		l.resendNext = l.window.first
	}
	l.awaitAck(now)
	if probe == number { // It had been missing, so what follows it is, too.
		l.rewind(now)
	}
}

// awaitAck starts waiting for the next acknowledgment.
func (l *lane) awaitAck(now time.Time) {
	l.waitingSince, l.retry = now, l.pace.retryTimeout()
	l.retryAt = now.Add(l.retry)
}

// rewind publishes the whole window again.
func (l *lane) rewind(now time.Time) {
	l.resendNext, l.probe = l.window.first, 0
	l.rewindTime, l.rewindAcked = now, l.acked
	l.retryAt = now.Add(l.retry)
}

// check publishes the oldest batch again when it is time to. It returns when to call it next. The
// window must not be empty.
func (l *lane) retryIfDue(now time.Time) time.Time {
	if now.Before(l.retryAt) {
		return l.retryAt
	}
	l.retry = min(2*l.retry, maxRetryDelay)
	l.retryAt = now.Add(l.retry)
	if l.resendNext == nil {
		l.resendNext, l.probe = l.window.first, l.window.first.number
	}
	return l.retryAt
}

// restart begins to count again, for a new session. The way to the peer may be another one by now.
func (l *lane) restart() { l.acked, l.last, l.pace = 0, 0, pace{} }

// clear empties the lane, for a new session. It calls done for each batch.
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
