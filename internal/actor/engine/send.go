package engine

import (
	"context"
	"time"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/transport"
)

// SendControl sends a control message to a node. It never blocks. If the port has no room, it ends every
// context with the node, which could otherwise wait forever for the message.
func (t *LinkTable) SendControl(to identity.UUID, msg *actorcontext.Message) {
	if _, err := t.trySendControl(to, msg); err != nil {
		if l := t.LinkTo(to); l != nil {
			t.Lose(l, "messages were not sent: "+err.Error())
		}
		return
	}
	t.host.Port.Wake() // Push could block.
}

// sendControlWait sends a control message over l. It waits up to CancelGrace for room, so that canceling very many
// contexts at once does not end the link. accepted, which may be nil, is called when the port takes the message.
func (t *LinkTable) sendControlWait(l *Link, msg *actorcontext.Message, accepted func()) {
	var buf [256]byte
	head := actorcontext.AppendHead(buf[:0], msg)
	var ctx context.Context // Bounds the wait. nil until there is one.
	for {
		room, err := t.host.Port.OfferThen(l.id.UUID, transport.Control, head, msg.Payload, accepted)
		if err == nil {
			t.host.Port.Push()
			return
		}
		if room != nil && ctx == nil {
			limited, stop := context.WithTimeout(t.host.Closing, t.host.Cfg.CancelGrace)
			defer stop()
			ctx = limited
		}
		if room == nil || driver.AwaitRoom(ctx, room) != nil { // Without room, waiting cannot cure err.
			t.Lose(l, "messages were not sent: "+err.Error())
			return
		}
	}
}

// trySendControl gives a control message to the port, by the method for its kind. Requests must not use the space that
// is reserved for replies and cancels, and a drain does not wait for the acknowledgment of heartbeats. The caller must
// call Push or Wake of the port to send the message. If the port is full, the error matches [fault.ErrBusy], and room
// is closed when it is worth another try.
func (t *LinkTable) trySendControl(to identity.UUID, msg *actorcontext.Message) (room <-chan struct{}, err error) {
	var buf [256]byte
	switch msg.Kind {
	case actorcontext.Open, actorcontext.Call, actorcontext.Kill:
		return t.host.Port.Ask(to, actorcontext.AppendHead(buf[:0], msg), msg.Payload)
	case actorcontext.Ping, actorcontext.Pong:
		return t.host.Port.Beat(to, actorcontext.AppendHead(buf[:0], msg))
	default: // All other kinds are replies, or end something.
	}
	return t.host.Port.Offer(to, transport.Control, actorcontext.AppendHead(buf[:0], msg), msg.Payload)
}

// ask sends a request to a node and registers it as pending, under the ID msg.Context. It waits for room until ctx is
// done. answer later receives the reply, or the reason why there will be none. ask returns the link that holds the
// request, so that the caller can withdraw it. The caller must call Port.Push.
func (t *LinkTable) ask(ctx context.Context, node identity.NodeID, msg *actorcontext.Message, answer chan<- error) (*Link, error) {
	for {
		l := t.Link(node)
		l.mu.Lock()
		if l.gone { // The link was retired meanwhile; Link makes a new one.
			l.mu.Unlock()
			continue
		}
		if l.isIdle() { // An idle link is not pinged, so the silence until now must not count.
			l.liveness, l.idle = actorcontext.NewLink(time.Now()), 0
		}
		// The request is offered and registered under one lock, so that the reply cannot arrive in between.
		var room <-chan struct{}
		err := fault.ErrClosed
		if !t.life.closed.Load() {
			room, err = t.trySendControl(node.UUID, msg)
		}
		if err == nil {
			if l.pending == nil {
				l.pending = make(map[identity.UUID]chan<- error)
			}
			l.pending[msg.Context] = answer
		}
		l.mu.Unlock()
		if room == nil { // The port has taken the request, or waiting cannot cure err.
			return l, err
		}
		// The port is full. Send what it holds, and wait for room.
		t.host.Port.Push()
		if driver.AwaitRoom(ctx, room) != nil {
			return l, err
		}
	}
}

// resolveRequest ends a pending request with err, and reports whether it was pending.
func (l *Link) resolveRequest(request identity.UUID, err error) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	answer, ok := l.pending[request]
	delete(l.pending, request)
	if ok {
		answer <- err // The channel is buffered for this one answer.
	}
	return ok
}

// resolveRequests ends all pending requests with err.
func (l *Link) resolveRequests(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, answer := range l.pending {
		answer <- err
	}
	clear(l.pending)
}
