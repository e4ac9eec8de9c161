package engine

import (
	"errors"
	"fmt"
	"slices"
	"time"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/transport"
)

// heartbeat checks the links until the node closes. It does so every Heartbeat, and also limits.Refusal after a
// message found no subscriber, which is when that peer may count as lost. It calls onBeat after each regular check.
func (t *LinkTable) heartbeat(onBeat func(now time.Time)) {
	ticker := time.NewTicker(t.host.Cfg.Heartbeat)
	defer ticker.Stop()
	soon := time.NewTimer(t.limits.Refusal)
	soon.Stop()
	defer soon.Stop()
	armed := false // soon is set. Further refusals do not postpone it.
	for {
		select {
		case now := <-ticker.C:
			t.beats.Add(1) // Only regular beats count, because beats serves as a clock.
			t.beat(now)
			onBeat(now)
		case now := <-soon.C:
			armed = false
			t.beat(now)
		case <-t.checkSoon:
			if !armed {
				soon.Reset(t.limits.Refusal)
			}
			armed = true
		case <-t.host.Closing.Done():
			return
		}
	}
}

// An outage is a time in which this node had no connection. Peers that lost the same broker may come
// back seconds later than this node.
type outage struct {
	began    time.Time
	lastBeat uint32 // LinkTable.beats at the last beat without a connection.
	lasts    bool   // The outage is not over.
}

// beat pings the peers of all links in use, ends the contexts with peers that are lost, and removes links that
// have long been idle.
func (t *LinkTable) beat(now time.Time) {
	connection := t.bus.Err()
	connected := !errors.Is(connection, transport.ErrDisconnected)
	restored := t.host.Port.Restored()
	reconnected := restored != t.restored
	t.restored = restored
	if !connected {
		if !t.outage.lasts {
			t.outage.began = now
		}
		t.outage.lastBeat = t.beats.Load()
	}
	t.outage.lasts = !connected
	for _, l := range t.AllLinks() {
		if l.local {
			continue
		}
		l.acknowledged(t.host.Port.Acknowledged(l.id.UUID)) // A Pong may be delayed behind data.
		limits := t.limits
		limits.Silence += t.host.Port.Slack(l.id.UUID)
		why, idle := l.beat(now, connected, reconnected, limits)
		if idle == 0 && errors.Is(connection, fault.ErrClosed) { // No reconnect will come, so do not wait.
			why = "this node's connection is closed for good"
		}
		switch {
		case why != "":
			t.Lose(l, why)
			if connected { // Otherwise the fault is this node's, not the peer's.
				t.registry().Suspect(l.id.UUID, why)
			}
		case idle == 0:
			t.SendControl(l.id.UUID, &actorcontext.Message{Kind: actorcontext.Ping})
		case idle > idleBeats:
			t.mu.Lock()
			if l.retire() {
				delete(t.byPeer, l.id.UUID)
			}
			t.mu.Unlock()
		}
	}
}

// Lose ends every context with the peer of l, and every request to it. If the peer can still receive from this node,
// the transport informs it. why is the reason that the [*fault.LinkLost] gives. l stays usable for new contexts.
func (t *LinkTable) Lose(l *Link, why string) {
	lost := &fault.LinkLost{Peer: l.id, Why: why}
	l.mu.Lock()
	// The lock is held until after Forget, which would drop the opening of a context that was added in between.
	ended := endLost(slices.Collect(l.all.All()), lost)
	_ = t.arrivals.lose(l.id.UUID) // Forget informs the peer, so the Refuse messages are not needed.
	t.host.Port.Forget(l.id.UUID)
	l.mu.Unlock()
	t.arrivals.takeValues()
	t.report(l, ended, lost)
}

// A lostSide is a side that was ended by the loss of its link. notify interrupts its task.
type lostSide struct {
	*driver.Side
	notify func()
}

// endLost marks those of sides that have not ended yet as lost because of err, and returns them. Their tasks are not
// interrupted until notify is called, so the caller may hold the link's lock.
func endLost(sides []*driver.Side, err error) (ended []lostSide) {
	for _, s := range sides {
		if notify := s.MarkLost(err); notify != nil {
			ended = append(ended, lostSide{s, notify})
		}
	}
	return ended
}

// report records the loss of a link, interrupts the tasks of the ended sides, and fails the pending requests.
func (t *LinkTable) report(l *Link, ended []lostSide, lost *fault.LinkLost) {
	if len(ended) > 0 { // A loss that ends no context is not worth an event.
		t.host.Count.LostLinks.Add(1)
		t.host.Observer.RecordLost(lost, len(ended))
	}
	for _, s := range ended {
		s.notify()
	}
	l.resolveRequests(fmt.Errorf("%w: %w", fault.ErrUnreachable, lost))
}

// broken is called by the port when frames from or to a node are permanently lost. The node may be alive and
// still hold its sides of the contexts, so broken tells it that they have ended.
func (t *LinkTable) broken(node identity.UUID, err error) {
	l := t.LinkTo(node)
	if l == nil {
		return
	}
	lost := &fault.LinkLost{Peer: l.id, Why: err.Error()}
	l.exited.Store(l.exited.Load() || errors.Is(err, transport.ErrGone)) // A later loss must not clear it.
	ended := endLost(l.Contexts(), lost)
	t.report(l, ended, lost)
	if errors.Is(err, transport.ErrGone) && len(ended) > 0 {
		t.registry().Suspect(node, lost.Why)
	}
	for _, s := range ended {
		s.GiveUp(err)
	}
	for _, answer := range t.arrivals.lose(node) { // Tell the senders of incomplete values, too.
		t.SendControl(node, &answer)
	}
	t.arrivals.takeValues()
}

// unreachable is called by the port when a control message found no subscriber. If the registrars say that the
// node is gone, contexts that are being opened there fail at once (scenario H-23). Otherwise the node may only
// be moving to another broker, and the next heartbeats decide. A node that mayReconnect gets limits.Grace for that.
func (t *LinkTable) unreachable(node identity.UUID, mayReconnect bool) {
	l := t.LinkTo(node)
	if l == nil {
		return
	}
	isGone, lastFrame := t.registry().IsGone(node), l.lastFrame.Load()
	heardSince := l.refused(time.Now(), mayReconnect && !isGone)
	select {
	case t.checkSoon <- struct{}{}:
	default: // The token is there already.
	}
	// Pending requests fail at once if the node is gone, or if nothing suggests that it returns.
	isQuiet := lastFrame == 0 || t.beats.Load()-lastFrame > idleBeats
	if isGone || isQuiet && !mayReconnect {
		l.resolveRequests(fault.ErrUnreachable)
	}
	if !isGone {
		return
	}
	// The node is reported as suspect only if an opening has failed.
	gone := false
	for _, s := range l.Contexts() {
		// If the peer has answered since the context was opened, the opening may have arrived.
		if s.IsOpening() && !heardSince(s.Trail().Born) {
			s.Lose(s.Lost(fault.ErrUnreachable.Error()))
			s.GiveUp(fault.ErrUnreachable) // In case the opening arrives after all.
			gone = true
		}
	}
	if gone {
		t.registry().Suspect(node, fault.ErrUnreachable.Error())
	}
}

// These limit when a shared context proves that its actor is alive; see IsLinked.
const (
	provenBeats    = 2   // the maximum age of the peer's last frame, in heartbeats
	provenContexts = 256 // the number of contexts that IsLinked examines
)

// IsLinked reports whether the actor is known to be alive: this node shares a context with it in which both
// sides run, and has received a frame from its node within the last heartbeats. A context with another actor of
// that node is no proof, because the notice of this actor's end may have been lost.
func (t *LinkTable) IsLinked(id identity.ActorID) bool {
	l := t.LinkTo(id.Node.UUID)
	if l == nil {
		return false
	}
	if h := l.lastFrame.Load(); h == 0 || t.beats.Load()-h > provenBeats {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	looked := 0
	for s := range l.all.All() {
		if s.IsRunningWith(id) {
			return true
		}
		if looked++; looked == provenContexts { // The lock must be brief; the caller can probe instead.
			break
		}
	}
	return false
}

// HasHeard reports whether node is this one, or has sent a frame within the last heartbeats and has not exited since.
func (t *LinkTable) HasHeard(node identity.NodeID) bool {
	l := t.LinkTo(node.UUID)
	if l == nil {
		return node.UUID == t.host.ID.UUID
	}
	h := l.lastFrame.Load()
	return h != 0 && t.beats.Load()-h <= provenBeats && !l.exited.Load()
}

// IsSilent reports whether this node shares a context with the actor's node, and that node has not answered for
// two heartbeats or is expected to reconnect. It may be gone.
func (t *LinkTable) IsSilent(id identity.ActorID) bool {
	l := t.LinkTo(id.Node.UUID)
	if l == nil {
		return false
	}
	slack := t.host.Port.Slack(id.Node.UUID)
	l.mu.Lock()
	defer l.mu.Unlock()
	isLate := !l.liveness.HeardSince(time.Now().Add(-2*t.host.Cfg.Heartbeat - slack))
	return !l.isIdle() && (isLate || l.isReconnecting())
}

// HasExited reports whether the link with a node was lost because its process is gone. After any other
// loss, the node may be alive.
func (t *LinkTable) HasExited(node identity.UUID) bool {
	l := t.LinkTo(node)
	return l != nil && l.exited.Load()
}
