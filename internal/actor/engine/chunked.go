package engine

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/chunks"
	"github.com/tandem-actors/tandem/internal/actor/driver"
)

// arrivals are the chunked values that this node is receiving. The lock is held only briefly, and may be taken
// while that of a link is held.
type arrivals struct {
	links *LinkTable // Carries the answers to the senders.

	mu sync.Mutex // Guards what follows.
	*chunks.Arrivals
}

// has, len and lose call Has, Len and Lose of the embedded value with the lock held.
func (a *arrivals) has(node identity.UUID) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.Has(node)
}

func (a *arrivals) len() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.Len()
}

func (a *arrivals) lose(node identity.UUID) []actorcontext.Message {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.Lose(node)
}

// withdraw drops the value that its sender has given up with msg, and requests those that fit into its room.
func (a *arrivals) withdraw(from identity.UUID, msg *actorcontext.Message) {
	a.mu.Lock()
	a.Withdraw(source(from, msg), msg.Seq)
	a.mu.Unlock()
	a.takeValues()
}

// claim removes and returns the complete value that has arrived ahead of msg. ok is false if there is none.
func (a *arrivals) claim(from identity.UUID, msg *actorcontext.Message) (value []byte, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.Claim(source(from, msg))
}

// source identifies the side that sent msg.
func source(from identity.UUID, msg *actorcontext.Message) chunks.Source {
	return chunks.Source{Node: from, Context: msg.Context, Side: msg.From}
}

// handleChunkMessage applies an Announce, Withdraw or Part message. It returns an error if the message breaks the
// protocol. A withdrawn value is dropped at two points: its side may have postponed it, or it may be among the
// arrivals, where it leaves room for others.
func (n *Node) handleChunkMessage(from identity.UUID, msg *actorcontext.Message) error {
	switch msg.Kind {
	case actorcontext.Announce:
		return n.handleAnnounce(from, *msg)
	case actorcontext.Withdraw:
		if l := n.Links.LinkTo(from); l != nil {
			if s := l.find(sideKey{msg.Context, msg.From.Peer()}); s != nil {
				s.Withdrawn(msg.Seq)
			}
		}
		n.Links.arrivals.withdraw(from, msg)
		return nil
	default:
		return n.Links.arrivals.handlePart(from, msg)
	}
}

// handleAnnounce accepts a chunked value when there is room for it, first in its reader's buffer and then in the node.
// It refuses a value that is too large, and the argument of an opening that would be refused. It tells the sender of a
// refusal, and returns an error only if msg breaks the protocol. msg is a copy, because a postponed value keeps it.
func (n *Node) handleAnnounce(from identity.UUID, msg actorcontext.Message) error {
	if err := checkCaller(from, msg.Caller); err != nil {
		return err
	}
	for {
		l := n.Links.Link(msg.Caller.Node)
		s := l.find(sideKey{msg.Context, msg.From.Peer()})
		// Only the argument of an opening has a Target. Its side is created when the opening itself arrives.
		if s == nil && msg.Target != (identity.UUID{}) {
			if err := n.refusesArgument(l, &msg); err != nil {
				n.refuseOpening(from, &msg, err)
				return nil
			}
		}
		size := int(min(msg.Size, uint64(n.Cfg.MaxMessage))) // The conversion must not overflow; expect refuses more.
		if s != nil && s.Postpone(&msg, size, func() { n.resume(from, msg) }) {
			return nil
		}
		refused, err := l.expect(source(from, &msg), &msg)
		switch {
		case errors.Is(err, errStale): // The link was retired meanwhile.
			continue
		case refused: // The answer tells the sender this node's limit.
			n.Links.SendControl(from, &actorcontext.Message{
				Kind: actorcontext.Refuse, From: msg.From.Peer(), Context: msg.Context, Seq: msg.Seq, Size: uint64(n.Cfg.MaxMessage),
			})
		default:
			n.Links.arrivals.takeValues()
		}
		return err
	}
}

// resume handles the Announce of a postponed value again. The message was checked before, so the error is
// ignored.
func (n *Node) resume(from identity.UUID, msg actorcontext.Message) {
	if !n.closed.Load() {
		_ = n.handleAnnounce(from, msg)
	}
}

// refusesArgument returns the error with which the opening would be refused whose argument msg announces, or
// nil. Refusing early saves the transfer.
func (n *Node) refusesArgument(l *Link, msg *actorcontext.Message) error {
	a := n.Actor(msg.Target)
	switch {
	case n.refuses(l, msg, a):
		return fault.ErrDraining
	case a == nil:
		return actorNotFound(msg.Target)
	}
	return nil
}

// expect registers an announced value. The heartbeat checks the link until the value has arrived, because the peer may
// have no context with this node yet. refused is true if the value is too large. err is errStale if l is retired; any
// other error means that msg breaks the protocol.
func (l *Link) expect(from chunks.Source, msg *actorcontext.Message) (refused bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.gone:
		return false, errStale
	case l.isIdle(): // An idle link is not pinged, so the silence until now must not count.
		l.liveness, l.idle = actorcontext.NewLink(time.Now()), 0
	}
	arrivals := &l.table.arrivals
	arrivals.mu.Lock()
	defer arrivals.mu.Unlock()
	return arrivals.Announce(from, msg.Seq, msg.Size)
}

// takeValues requests the announced values for which there is room now. Allocating a large value takes
// milliseconds, which would stall the reader of a link, so that is done on another goroutine.
func (a *arrivals) takeValues() {
	for {
		a.mu.Lock()
		reserved, ok := a.Next()
		a.mu.Unlock()
		if !ok {
			return
		}
		if reserved.Size() <= chunks.Window {
			a.takeValue(reserved)
		} else {
			a.links.background.Go(func() {
				if !a.takeValue(reserved) { // Its room is free again.
					a.takeValues()
				}
			})
		}
	}
}

// takeValue allocates memory for a value and requests its chunks. It reports false if the value was withdrawn, replaced
// or lost meanwhile. The reserved room is then free.
func (a *arrivals) takeValue(reserved chunks.Reservation) bool {
	memory := make([]byte, 0, reserved.Size())
	a.mu.Lock()
	answer, ok := a.Begin(reserved, memory)
	a.mu.Unlock()
	if ok {
		a.links.SendControl(reserved.Node(), &answer)
	}
	return ok
}

// handlePart adds a chunk to its value, and sends the answer that is due, if any. When the value is complete, it
// requests the next ones. It returns an error if the chunk was not requested.
func (a *arrivals) handlePart(from identity.UUID, msg *actorcontext.Message) error {
	a.mu.Lock()
	answer, known, err := a.Part(source(from, msg), msg.Seq, msg.Payload)
	a.mu.Unlock()
	if !known { // The value was withdrawn, or lost with its link.
		a.links.host.Count.Late.Add(1)
	}
	if answer.Kind != 0 {
		a.links.SendControl(from, &answer)
	}
	if answer.Kind == actorcontext.Got {
		a.takeValues()
	}
	return err
}

// errMissing says that the value of a message was lost with the link.
var errMissing = errors.New("its value is missing")

// claim sets the payload of msg to the value that arrived in chunks before it. If the value is missing, claim
// ends the message's context and returns false.
func (n *Node) claim(from identity.UUID, msg *actorcontext.Message) bool {
	if value, ok := n.Links.arrivals.claim(from, msg); ok {
		msg.Payload = value
		return true
	}
	n.Count.Late.Add(1)
	// An opening has no side yet, so it is refused. Any other context ends on this side, and the peer is told.
	if msg.Kind == actorcontext.Open || msg.Kind == actorcontext.Call {
		n.refuseOpening(from, msg, errMissing)
	} else if l := n.Links.LinkTo(from); l != nil {
		if s := l.find(sideKey{msg.Context, msg.From.Peer()}); s != nil {
			s.Lose(s.Lost(errMissing.Error()))
			s.GiveUp(errMissing)
		}
	}
	return false
}

// beginChunked enters s into the tables, sends the argument of msg in chunks, and then opens the context. If the peer has
// never answered, the error is [fault.ErrUnreachable] and no [*fault.LinkLost], after which the work might have begun.
func (t *LinkTable) beginChunked(ctx context.Context, l *Link, s *driver.Parent, msg *actorcontext.Message) error {
	l, err := t.addWaiting(l, s)
	if err != nil {
		return err
	}
	if l.isUnheard() { // Only a control message shows at once that a node has no subscription.
		t.SendControl(l.id.UUID, &actorcontext.Message{Kind: actorcontext.Ping})
	}
	err = s.OpenChunked(ctx, msg, func() (<-chan struct{}, error) { return t.trySendControl(l.id.UUID, msg) })
	if err == nil {
		return nil
	}
	l.remove(&s.Side)
	if lost, ok := errors.AsType[*fault.LinkLost](err); ok && ctx.Err() == nil && l.isUnheard() {
		return fmt.Errorf("node %v does not answer (%s): %w", l.id, lost.Why, fault.ErrUnreachable)
	}
	return err
}
