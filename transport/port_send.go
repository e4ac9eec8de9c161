package transport

import (
	"context"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// pushPause is how long the port must have been idle before Push publishes on the caller's goroutine, if no
// frames have arrived meanwhile. Frequent senders are better served by the writer, because their frames
// gather into batches while it works.
const pushPause = 20 * time.Microsecond

// fewFrames is how many frames a short task sends. A node sends about as many frames as it receives, so more than these
// are likely to get answers that can share a batch.
const fewFrames = 2

// Send sends frame to node. It copies the frame, which may share a message with others. Send does
// not report loss: [Receiver.Lost] does.
//
// Up to 4 MiB of control frames wait for each node, another 4 MiB of frames up to 4 KiB, and as much
// again of frames up to 32 bytes. Beyond that, the error is [fault.ErrBusy]. Up to 1 MiB of data
// frames wait. Beyond that, Send waits until half of them have left, ctx is done, or the port is
// closed, which is [fault.ErrClosed]. Up to 4 MiB of each class are published without an
// acknowledgment.
//
// A frame larger than MaxFrame is a [*fault.TooLarge]. A frame to this node itself is
// [fault.ErrMisuse].
func (p *Port) Send(ctx context.Context, node identity.UUID, class Class, frame []byte) error {
	for {
		room, err := p.trySend(node, class, frame, nil, purposePlain, nil, true)
		if room == nil || err != nil {
			return err
		}
		select {
		case <-room:
		case <-ctx.Done():
			return fmt.Errorf("send to %v: %w", node, context.Cause(ctx))
		}
	}
}

// Offer accepts a frame made of head and body for node, and copies both. It never waits and
// publishes nothing: call Push or Wake afterwards, when you hold no lock.
//
// If there is no space, the frame is not taken and room is not nil: it is closed when it is worth
// trying again. For control frames the error is then [fault.ErrBusy], because their senders may not
// be able to wait. All other errors are those of Send.
func (p *Port) Offer(node identity.UUID, class Class, head, body []byte) (room <-chan struct{}, err error) {
	return p.trySend(node, class, head, body, purposePlain, nil, false)
}

// OfferThen accepts a frame for node without waiting or publishing; see [Port.Offer]. If the frame is accepted, it
// calls accepted before the frame can leave. That function may be nil. It must not block or use the port.
func (p *Port) OfferThen(node identity.UUID, class Class, head, body []byte, accepted func()) (room <-chan struct{}, err error) {
	return p.trySend(node, class, head, body, purposePlain, accepted, false)
}

// Ask offers a control frame that requests something of node; see [Port.Offer]. However small, it gets none of the
// space that is reserved for answers and cancels.
func (p *Port) Ask(node identity.UUID, head, body []byte) (room <-chan struct{}, err error) {
	return p.trySend(node, Control, head, body, purposeRequest, nil, false)
}

// Beat offers a control frame that is only a heartbeat or the answer to one; see [Port.Offer]. [Port.Heard] ignores
// whether it arrives. Two such frames are reason enough for a direct connection.
func (p *Port) Beat(node identity.UUID, frame []byte) (room <-chan struct{}, err error) {
	return p.trySend(node, Control, frame, nil, purposeHeartbeat, nil, false)
}

// A framePurpose says which method offered a frame, and so which special rules apply to it.
type framePurpose uint8

const (
	purposePlain     framePurpose = iota // no special rules
	purposeRequest                       // from Ask: may not use the space reserved for small frames
	purposeHeartbeat                     // from Beat: ignored by Heard, and counts toward a direct connection
)

// trySend queues a frame made of head and body, as OfferThen describes. If thenPush is set, it also calls push
// before it releases p.mu.
func (p *Port) trySend(node identity.UUID, class Class, head, body []byte, purpose framePurpose, accepted func(), thenPush bool) (<-chan struct{}, error) {
	maxPayload := p.bus.MaxPayload()
	size := len(head) + len(body)
	if limit := maxPayload - batchHeader - frameHeader; size > limit {
		return nil, &fault.TooLarge{Size: size, Limit: limit}
	}
	if node == p.self || class > Data {
		return nil, fmt.Errorf("send to %v, class %d: %w", node, class, fault.ErrMisuse)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, fmt.Errorf("send to %v: %w", node, fault.ErrClosed)
	}
	to := p.table.peerForSend(time.Now, node)
	l := &to.lanes[class]
	weight := size
	if purpose == purposeRequest {
		// Count a request as large, which keeps it out of the space reserved for small frames.
		weight = max(size, smallControl+1)
	}
	switch {
	case !l.isFull(weight):
		b := p.table.put(l, head, body, min(batchSize, maxPayload))
		if purpose == purposeHeartbeat {
			to.direct.countBeat()
		} else {
			b.needsAck = true
		}
	case class == Control:
		return l.roomChan(), fmt.Errorf("send to %v: %w", node, fault.ErrBusy)
	default:
		return l.roomChan(), nil
	}
	if accepted != nil {
		accepted()
	}
	if thenPush {
		p.push()
	}
	return nil, nil
}

// Push sends offered frames, on this goroutine if that is faster. It may block while a Publish of the
// bus does.
func (p *Port) Push() {
	if !p.isIdle.Load() {
		return // The writer is awake, or another goroutine is publishing or delivering. Each will find the frames.
	}
	p.mu.Lock()
	p.push()
	p.mu.Unlock()
}

// push publishes a message if no more frames are likely to join it. It does so twice at most, and leaves the rest
// to the writer. p.mu must be held, and is released while publishing.
//
// While a reader delivers a batch of many frames, push does nothing, so that the answers leave together. That reader
// wakes the writer at the end of its batch, whatever other readers do.
func (p *Port) push() {
	if p.isPublishing || p.delivering > 0 || !p.table.hasWork() {
		return // There is nothing to send, or the goroutine that is publishing or delivering will find it.
	}
	if now := time.Now(); p.isAsleep && p.expectsNoMoreFrames(now) {
		p.publish(now)
		// The write wakes the peer, which may answer before this thread runs again. The sender of the next frame
		// has then found the port busy. Publishing that frame here is faster than waking the writer for it.
		if p.isAsleep && p.table.hasWork() && p.expectsNoMoreFrames(p.publishedAt) {
			p.publish(p.publishedAt)
		}
	}
	p.wakeWriter()
}

// expectsNoMoreFrames guesses whether the frame just offered will stay alone in its batch, so that waiting for
// more would only delay it. More frames are likely if over fewFrames have arrived since the last publish. If none
// has arrived, more are likely unless the port has been idle for pushPause. p.mu must be held.
func (p *Port) expectsNoMoreFrames(now time.Time) bool {
	if heard := p.framesIn.Load() - p.framesInAtPublish; heard > 0 {
		return heard <= fewFrames
	}
	return now.Sub(p.publishedAt) >= pushPause
}

// Wake lets the writer send offered frames. It never blocks.
func (p *Port) Wake() {
	p.mu.Lock()
	p.wakeWriter()
	p.mu.Unlock()
}

// Forget gives up on node. Frames that wait for it or that it has not acknowledged are dropped. The
// node is told, and its [Receiver.Lost] is called before it receives anything that is sent
// afterwards.
func (p *Port) Forget(node identity.UUID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || node == p.self {
		return
	}
	p.table.forget(p.table.peerForSend(time.Now, node))
	p.wakeWriter()
}
