package engine

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster/internal/driver"
	"github.com/tandem-actors/tandem/cluster/internal/parts"
	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// arrivals are the values that come to this node ahead of their messages. The lock is held for
// moments only, and may be taken while that of a link is held.
type arrivals struct {
	mu sync.Mutex // Guards what follows.
	*parts.Arrivals
}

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

// source returns which side msg is of.
func source(from identity.UUID, msg *actorcontext.Message) parts.Source {
	return parts.Source{Node: from, Context: msg.Context, Side: msg.From}
}

// arrive applies what a node says of a value that it sends ahead. The error says how that breaks the
// protocol.
func (n *Node) arrive(from identity.UUID, msg *actorcontext.Message) error {
	switch msg.Kind {
	case actorcontext.Announce:
		return n.announced(from, *msg)
	case actorcontext.Withdraw:
		if l := n.LinkTo(from); l != nil {
			if s := l.find(sideKey{msg.Context, msg.From.Peer()}); s != nil {
				s.Withdrawn(msg.Seq)
			}
		}
		n.arrivals.mu.Lock()
		n.arrivals.Withdraw(source(from, msg), msg.Seq)
		n.arrivals.mu.Unlock()
		n.takeValues()
		return nil
	default:
		return n.arrivedPart(from, msg)
	}
}

// announced lets a value come when there is room for it: first at its reader, then in the node.
func (n *Node) announced(from identity.UUID, msg actorcontext.Message) error {
	if err := checkCaller(from, msg.Caller); err != nil {
		return err
	}
	for {
		l := n.Link(msg.Caller.Node)
		s := l.find(sideKey{msg.Context, msg.From.Peer()})
		if s == nil && msg.Target != (identity.UUID{}) {
			if err := n.refusesArgument(l, &msg); err != nil {
				n.refuseOpening(from, &msg, err)
				return nil
			}
		}
		size := int(min(msg.Size, uint64(n.Cfg.MaxMessage)))
		if s != nil && s.Postpone(&msg, size, func() { n.resume(from, msg) }) {
			return nil
		}
		refused, err := l.expect(source(from, &msg), &msg)
		switch {
		case errors.Is(err, errStale):
			continue
		case refused:
			n.Answer(from, &actorcontext.Message{
				Kind: actorcontext.Refuse, From: msg.From.Peer(), Context: msg.Context, Seq: msg.Seq, Size: uint64(n.Cfg.MaxMessage),
			})
		default:
			n.takeValues()
		}
		return err
	}
}

// resume lets a value come that had to wait for a reader. It was checked already.
func (n *Node) resume(from identity.UUID, msg actorcontext.Message) {
	if !n.closed.Load() {
		_ = n.announced(from, msg)
	}
}

// refusesArgument returns why nothing can be opened with the argument that msg announces. So nobody
// sends it in vain.
func (n *Node) refusesArgument(l *Link, msg *actorcontext.Message) error {
	a := n.Actor(msg.Target)
	switch {
	case n.refuses(l, msg, a):
		return fault.ErrDraining
	case a == nil:
		return gone(msg.Target)
	}
	return nil
}

// expect enters a value that was announced. The link is watched until the value has come: the peer
// may have no context with this node yet.
func (l *Link) expect(from parts.Source, msg *actorcontext.Message) (refused bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.gone:
		return false, errStale
	case l.isIdle():
		l.judge, l.idle = actorcontext.NewLink(time.Now()), 0
	}
	arrivals := &l.node.arrivals
	arrivals.mu.Lock()
	defer arrivals.mu.Unlock()
	return arrivals.Announce(from, msg.Seq, msg.Size)
}

// takeValues asks for the values for which there is room by now. New memory for a large value takes
// milliseconds, for which the reader of a link has no time.
func (n *Node) takeValues() {
	for {
		n.arrivals.mu.Lock()
		place, ok := n.arrivals.Next()
		n.arrivals.mu.Unlock()
		if !ok {
			return
		}
		if place.Size() <= parts.Window {
			n.takeValue(place)
		} else {
			n.workers.running.Go(func() {
				if !n.takeValue(place) {
					n.takeValues()
				}
			})
		}
	}
}

// takeValue asks for a value, unless nobody needs it any more.
func (n *Node) takeValue(place parts.Place) bool {
	memory := make([]byte, 0, place.Size())
	n.arrivals.mu.Lock()
	answer, ok := n.arrivals.Begin(place, memory)
	n.arrivals.mu.Unlock()
	if ok {
		n.Answer(place.Node(), &answer)
	}
	return ok
}

// arrivedPart adds a part to its value.
func (n *Node) arrivedPart(from identity.UUID, msg *actorcontext.Message) error {
	n.arrivals.mu.Lock()
	answer, known, err := n.arrivals.Part(source(from, msg), msg.Seq, msg.Payload)
	n.arrivals.mu.Unlock()
	if !known {
		n.Count.Late.Add(1)
	}
	if answer.Kind != 0 {
		n.Answer(from, &answer)
	}
	if answer.Kind == actorcontext.Got {
		n.takeValues()
	}
	return err
}

// errMissing says that the value of a message was lost with the link.
var errMissing = errors.New("its value is missing")

// claim completes a message whose value has come before. If that is not there, the context of the
// message ends, and claim returns false.
func (n *Node) claim(from identity.UUID, msg *actorcontext.Message) bool {
	n.arrivals.mu.Lock()
	value, ok := n.arrivals.Claim(source(from, msg))
	n.arrivals.mu.Unlock()
	if ok {
		msg.Payload = value
		return true
	}
	n.Count.Late.Add(1)
	if msg.Kind == actorcontext.Open || msg.Kind == actorcontext.Call {
		n.refuseOpening(from, msg, errMissing)
	} else if l := n.LinkTo(from); l != nil {
		if s := l.find(sideKey{msg.Context, msg.From.Peer()}); s != nil {
			s.Lose(s.Lost(errMissing.Error()))
			s.GiveUp(errMissing)
		}
	}
	return false
}

// beginAhead is begin for a message whose argument goes ahead. isKnown says whether the other node has
// been heard.
func (n *Node) beginAhead(ctx context.Context, l *Link, s *driver.Side, msg *actorcontext.Message, isKnown bool) error {
	switch {
	case isKnown:
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case n.Closing.Err() != nil:
		return fault.ErrClosed
	default:
		return fmt.Errorf("node %v does not answer: %w", l.id, fault.ErrUnreachable)
	}
	l, err := n.addWaiting(l, s)
	if err != nil {
		return err
	}
	if err = s.OpenAhead(ctx, msg, func() (<-chan struct{}, error) { return n.offerControl(l.id.UUID, msg) }); err != nil {
		l.remove(s)
	}
	return err
}
