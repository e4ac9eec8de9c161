package engine

import (
	"context"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/telemetry"
)

// IsRich is [driver.Host.IsRich], but if this node has not heard of the other yet, it asks and
// waits for the answer. That nobody listens there is none: the node may have just started, or be
// moving to another broker. known is false if no answer has come when LinkTimeout is over or ctx is
// done, or if registrars say that the node is gone.
func (n *Node) IsRich(ctx context.Context, id identity.NodeID) (isRich, known bool) {
	if isRich, known = n.Host.IsRich(id.UUID); known {
		return isRich, true
	}
	ctx, stop := context.WithTimeout(ctx, n.Cfg.LinkTimeout)
	defer stop()
	news := n.Link(id).await()
	n.Answer(id.UUID, &actorcontext.Message{Kind: actorcontext.Ping}) // The port repeats it.
	for {
		select {
		case <-news:
		case <-ctx.Done():
		case <-n.Closing.Done():
		}
		news = n.Link(id).await() // Before the look, so that nothing is missed.
		isRich, known = n.Host.IsRich(id.UUID)
		if known || ctx.Err() != nil || n.Closing.Err() != nil || n.Registry.IsGone(id.UUID) {
			return isRich, known
		}
	}
}

// baggageFor returns the baggage of ctx if a node can read it. It may wait as IsRich does. Baggage
// never makes a call fail, so it is left out if the bus takes only very small messages.
func (n *Node) baggageFor(ctx context.Context, id identity.NodeID) string {
	baggage := telemetry.InjectBaggage(ctx)
	if baggage == "" || len(baggage) > n.Port.MaxFrame()/2 {
		return ""
	}
	if isRich, _ := n.IsRich(ctx, id); !isRich {
		return ""
	}
	return baggage
}

// await returns a channel that is closed at the next sign of the peer, or of its absence.
func (l *Link) await() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.news == nil {
		l.news = make(chan struct{})
	}
	l.heard.Store(0) // So that the next frame counts as news.
	return l.news
}

// hear records that a frame of the peer has arrived.
func (l *Link) hear() {
	if l.heard.Swap(max(1, l.node.beats.Load())) == 0 {
		l.tell()
	}
}

// tell wakes whoever waits for news of the peer.
func (l *Link) tell() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.news != nil {
		close(l.news)
		l.news = nil
	}
}
