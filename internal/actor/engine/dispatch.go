package engine

import (
	"fmt"
	"log/slog"
	"time"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/transport"
)

// A receiver takes the frames that the port receives. It remembers for which side the last frame
// of each class was, since the next one is usually for the same.
type receiver struct {
	node *Node
	// last is indexed by [transport.Class]. It needs no lock, because the port delivers the frames of one class one at
	// a time.
	last [2]struct {
		from identity.UUID
		link *Link
		key  sideKey
		side *driver.Side
		msg  actorcontext.Message // Reused for each frame, so handlers must not keep it.
	}
}

// Unreachable implements [transport.Receiver].
func (r *receiver) Unreachable(node identity.UUID) { r.node.Links.unreachable(node, false) }

// Reconnecting replaces Unreachable for a node whose connection may end while it lives.
func (r *receiver) Reconnecting(node identity.UUID) { r.node.Links.unreachable(node, true) }

// Lost implements [transport.Receiver].
func (r *receiver) Lost(node identity.UUID, err error) { r.node.Links.broken(node, err) }

// Copies reports whether the port may reuse the memory of frame after Receive. That is so for a chunk of a large value.
func (*receiver) Copies(frame []byte) bool {
	msg, err := actorcontext.ParseMessage(frame)
	return err == nil && msg.Kind == actorcontext.Part
}

// CopiesFrom reports whether the port may reuse the memory of frame after Receive. That is so for a message of a stream
// that passes its payloads straight to a sink, and keeps none.
func (r *receiver) CopiesFrom(from identity.UUID, frame []byte) bool {
	msg, err := actorcontext.ParseMessage(frame)
	if err != nil || msg.Kind != actorcontext.Yield {
		return false
	}
	l := r.node.Links.LinkTo(from)
	if l == nil {
		return false
	}
	s := l.find(sideKey{msg.Context, msg.From.Peer()})
	return s != nil && s.IsDiverted()
}

// Receive implements [transport.Receiver]. It parses a frame and passes it to its handler or side. It runs on
// the reader of the link and never blocks.
func (r *receiver) Receive(from identity.UUID, class transport.Class, frame []byte) {
	n := r.node
	last := &r.last[class]
	msg := &last.msg
	if err := msg.Parse(frame); err != nil {
		n.Links.malformed(from, frame, err)
		return
	}
	// Look the link up only if the cached one does not fit. There is none if the nodes have shared nothing lately.
	if last.from != from || last.link == nil || last.link.retired.Load() {
		last.from = from
		last.link = n.Links.LinkTo(from)
		last.side = nil
	}
	l := last.link
	if l != nil {
		l.recordFrame()
	}
	// The payload arrived in chunks before this message.
	if msg.Ahead {
		// These fields would otherwise keep the large value in memory until the next frame.
		defer func() { msg.Payload, last.side = nil, nil }()
		if !n.claim(from, msg) {
			return
		}
	}
	switch msg.Kind {
	case actorcontext.Open, actorcontext.Call:
		n.handleOpening(from, msg)
	case actorcontext.Ping:
		n.Links.SendControl(from, &actorcontext.Message{Kind: actorcontext.Pong})
	case actorcontext.Pong:
		if l != nil {
			l.echo(time.Now())
		}
	case actorcontext.Kill:
		n.handleKillAsync(from, *msg) // A copy, because the next frame overwrites msg.
	case actorcontext.Killed:
		if l == nil || !l.killAnswered(msg) { // The canceller has stopped waiting.
			n.Count.Late.Add(1)
		}
	case actorcontext.Announce, actorcontext.Part, actorcontext.Withdraw:
		if err := n.handleChunkMessage(from, msg); err != nil {
			n.Links.malformed(from, frame, err)
		}
	default:
		// All other messages belong to a context. They are for the side opposite to their sender.
		key := sideKey{msg.Context, msg.From.Peer()}
		if last.side == nil || last.key != key {
			last.key, last.side = key, nil
			if l != nil {
				last.side = l.find(key)
			}
		}
		n.Links.deliver(from, last.side, msg)
	}
}

// malformed counts a frame that breaks the protocol. Its message is missing, so every context with
// its sender is lost (scenario H-17).
func (t *LinkTable) malformed(from identity.UUID, frame []byte, err error) {
	if t.host.Count.Malformed.Add(1) == 1 { // Only the first is logged, so that a peer cannot flood the log.
		// Log: The node in `from` sent something unreadable. Compare the versions of the two.
		t.host.Cfg.Logger.Warn("frame refused", slog.String("from", from.String()), slog.String("error", err.Error()), slog.String("begins", fmt.Sprintf("%x", frame[:min(len(frame), 32)])))
	}
	if l := t.LinkTo(from); l != nil && l.isShared() {
		t.Lose(l, "the peer broke the protocol: "+err.Error())
	}
}

// deliver passes a message to its side s. If s is nil, the message is counted as late (scenario B-29). A Cancel
// is still acknowledged then, because its context has ended, and a request for chunks is answered with
// Withdraw.
func (t *LinkTable) deliver(from identity.UUID, s *driver.Side, msg *actorcontext.Message) {
	if s == nil && msg.Kind == actorcontext.Ack && t.endRoundTrip(from, msg) {
		return // The answer to a round trip belongs to no context.
	}
	switch {
	case s == nil:
		if msg.Kind != actorcontext.Cancel || msg.Seq != roundTripSeq { // The peer's round trip is not late.
			t.host.Count.Late.Add(1)
		}
		if msg.Kind == actorcontext.Cancel {
			t.SendControl(from, &actorcontext.Message{Kind: actorcontext.Ack, From: actorcontext.Child, Context: msg.Context})
		}
		if msg.Kind == actorcontext.Take || msg.Kind == actorcontext.Got {
			t.SendControl(from, &actorcontext.Message{Kind: actorcontext.Withdraw, From: msg.From.Peer(), Context: msg.Context, Seq: msg.Seq})
		}
	case msg.Kind.IsPart(): // An answer about a value that s sends in chunks.
		s.ReceiveAnswer(msg)
	case msg.Kind.Data():
		s.Receive(msg)
	case msg.Kind == actorcontext.Error || msg.Kind == actorcontext.Cancel:
		// Decoding the error may run user code, so it gets a goroutine.
		s.ReceiveError(msg, t.background.Go)
	default:
		s.Receive(msg)
	}
}
