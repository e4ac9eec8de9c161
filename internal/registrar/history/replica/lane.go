package replica

import (
	"context"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

const (
	// pieceTimeout is how long a lane waits for a confirmation on a fast link. Then it drops its messages.
	pieceTimeout = 3 * time.Second
	// maxLanes is how many addresses a link remembers. Beyond that, it starts anew.
	maxLanes = 256
	// maxBehind is the most that the transfers of a link add to a timeout.
	maxBehind = 5 * time.Minute
)

// A lane sends entries to one address, no faster than they arrive. So they wait here, and not in front of heartbeats.
// The lock of its link guards it.
type lane struct {
	window       lag.Window
	unackedBytes int      // Bytes that were sent since the last confirmation.
	waiting      []parcel // A goroutine sends them. If they have more than maxMessage bytes, further ones are dropped.
}

// A parcel is an encoded message.
type parcel struct {
	id       uint64
	data     []byte
	position logPosition
}

// A logPosition says where the entries of a message go in the log. It is zero for other messages.
type logPosition struct{ raftTerm, index uint64 }

func sizeOf(parcels []parcel) (size int) {
	for _, p := range parcels {
		size += len(p.data)
	}
	return size
}

// addLane creates a lane for the registrar at address. A lane is a queue that sends data only as fast as the receiver
// acknowledges it. address is "" if that registrar sends no acknowledgments, and then gets no lane. Addresses change
// with restarts, so a full table is cleared; live peers are added again by their next message.
func (l *link) addLane(address string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if address == "" || l.lanes[address] != nil {
		return
	}
	if len(l.lanes) == maxLanes {
		clear(l.lanes)
	}
	l.lanes[address] = new(lane)
}

// enqueue queues p for paced sending, so that bulk data does not delay heartbeats. Each peer that acknowledges data has
// a send queue, its lane, with a window that limits the unacknowledged bytes. enqueue reports false if the caller
// should send p at once: there is no lane, p is a small control message, or the lane is idle and p fits into its
// window. Repeats and messages for a full lane are dropped, and reported as queued; their senders retry.
func (l *link) enqueue(address string, p parcel) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	// Only Raft appends have a log position. Even small ones must not overtake those that are queued.
	to, isAppend := l.lanes[address], p.position != logPosition{}
	switch {
	// A closed link must not start another goroutine.
	case to == nil, l.life.Err() != nil, !isAppend && len(p.data) <= lag.Small:
		return false
	case len(to.waiting) == 0 && to.unackedBytes+len(p.data) <= to.window.Whole():
		to.unackedBytes += len(p.data)
		return false
	case len(to.waiting) == 0:
		// The first queued message starts the goroutine that empties the lane.
		l.sending.Go(func() { l.drain(address, to) })
	// Raft repeats an unanswered message with each heartbeat.
	case isAppend && slices.ContainsFunc(to.waiting, p.repeats), sizeOf(to.waiting) > maxMessage:
		return true
	}
	to.waiting = append(to.waiting, p)
	return true
}

// repeats reports whether p adds nothing that is worth its size to an earlier parcel.
func (p parcel) repeats(earlier parcel) bool {
	return p.position == earlier.position && len(earlier.data) > lag.Small/4
}

// drain sends the queued messages of a lane as fast as the receiver acknowledges them, until none is left. It releases
// the lock while sending. After a failure, it drops the lane with its messages, which senders repeat.
func (l *link) drain(address string, to *lane) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(to.waiting) > 0 {
		parcels := to.waiting
		l.mu.Unlock()
		// Carry splits the bytes into ranges that suit the link's speed. Slack extends the timeout on a slow link.
		err := to.window.Carry(l.life, sizeOf(parcels), l.pieceSize(), func(from, end int) error {
			return l.sendPieces(address, piecesOf(parcels, from, end), pieceTimeout+to.window.Slack())
		})
		l.mu.Lock()
		// The last acknowledgment also covers the bytes that were sent earlier without queuing.
		to.waiting, to.unackedBytes = slices.Delete(to.waiting, 0, len(parcels)), 0
		// The next message from that peer creates a new lane.
		if err != nil {
			to.waiting = nil
			delete(l.lanes, address)
		}
	}
}

// piecesOf treats parcels as one sequence of bytes, and returns the range [from, end) as one piece for each parcel that
// it overlaps.
func piecesOf(parcels []parcel, from, end int) (pieces []piece) {
	for _, p := range parcels {
		size := len(p.data)
		if first, last := max(from, 0), min(end, size); first < last {
			pieces = append(pieces, piece{Message: p.id, Offset: first, Size: size, Data: p.data[first:last]})
		}
		from, end = from-size, end-size
	}
	return pieces
}

// sendPieces sends pieces, of which there must be at least one, and waits until the receiver acknowledges the last.
func (l *link) sendPieces(address string, pieces []piece, timeout time.Duration) error {
	ctx, stop := context.WithTimeout(l.life, timeout)
	defer stop()
	began, last := time.Now(), len(pieces)-1
	for _, p := range pieces[:last] {
		// An error is ignored: the link may lose messages, and their senders retry.
		_ = l.bus.Publish(l.prefix+address, "", store.Marshal(p))
	}
	_, err := l.bus.Request(ctx, l.prefix+address, store.Marshal(pieces[last]))
	if err == nil {
		// Recording progress extends the timeouts of requests that wait behind this transfer.
		l.meter.Moved(time.Since(began))
	}
	return err
}

// withTimeout returns a context whose timeout does not count the time in which l carries large messages.
func (l *link) withTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return l.meter.WithTimeout(ctx, d, maxBehind)
}

// wait waits for the goroutines that send queued messages. l.life must be canceled first. Removing the lanes (send
// queues) under the lock ensures that no goroutine is being started meanwhile.
func (l *link) wait() {
	l.mu.Lock()
	clear(l.lanes)
	l.mu.Unlock()
	l.sending.Wait()
}
