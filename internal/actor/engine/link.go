package engine

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
)

// A Link holds the contexts between this node and another node, or itself, and tracks whether that peer is
// alive. A working connection to a broker says nothing about the peer; only its Pong or its acknowledgment
// does. Nodes ping each other only while they share a context.
type Link struct {
	table *LinkTable
	id    identity.NodeID // The peer.
	local bool            // The peer is this node.

	lastFrame atomic.Uint32 // LinkTable.beats when the peer's last frame arrived; 0 if unknown.
	exited    atomic.Bool   // The peer's process is known to be gone.
	retired   atomic.Bool   // A copy of gone for receiver, which caches links without mu.

	queued atomic.Int32  // Openers that wait for room. New ones wait behind them.
	turn   chan struct{} // Holds the token of the one opener that may wait for the port.
	clock  peerClock     // Detects late openings; see late.go.

	mu       sync.Mutex                     // Guards what follows. Nothing waits while holding it.
	sides    map[sideKey]*driver.Side       // Finds the side for a frame. The local link has none.
	all      driver.List                    // All sides on the link.
	pending  map[identity.UUID]chan<- error // Unanswered Kill requests and round trips, by ID.
	liveness actorcontext.Link              // Decides when the peer is lost. It restarts when an idle link is used.
	idle     int                            // Heartbeats without a context or a request.
	gone     bool                           // Taken out of the node's table.

	mayReconnect bool // The latest refusal is no sign of the peer's death.
}

// recordFrame records that a frame of the peer has arrived. It stores at least 1, because 0 stands for none.
func (l *Link) recordFrame() { l.lastFrame.Store(max(1, l.table.beats.Load())) }

// isUnheard reports whether no frame of the peer has arrived on l.
func (l *Link) isUnheard() bool { return l.lastFrame.Load() == 0 }

// isReconnecting reports whether the peer has no subscription, but is expected back. l.mu is held.
func (l *Link) isReconnecting() bool { return l.mayReconnect && l.liveness.IsRefused() }

// isIdle reports whether the link has no context, no pending request and no incoming value. l.mu is held.
func (l *Link) isIdle() bool {
	return l.all.Len() == 0 && len(l.pending) == 0 && !l.table.arrivals.has(l.id.UUID)
}

// idleBeats is how many heartbeats a link without contexts is kept.
const idleBeats = 20

// A sideKey identifies a side on a link.
type sideKey struct {
	context identity.UUID
	which   actorcontext.Side // This node's side of the context: parent or child.
}

// errStale says that the link was taken out of the table meanwhile.
var errStale = errors.New("stale link")

// add enters s into the link's tables. If begin is not nil, add calls it under the same lock, so the link
// cannot be lost in between. If begin fails, s is not entered.
func (l *Link) add(s *driver.Side, begin func() error) error {
	key := sideKey{s.ID(), s.Which()}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.gone:
		return errStale
	case !l.local && l.sides[key] != nil: // The peer has repeated an opening (scenario H-21).
		return errRepeated
	case !l.local && l.isIdle(): // An idle link is not pinged, so the silence until now must not count.
		l.liveness, l.idle = actorcontext.NewLink(s.Trail().Born), 0
	}
	if begin != nil {
		if err := begin(); err != nil {
			return err
		}
	}
	if !l.local {
		l.sides[key] = s
	}
	l.all.Add(s)
	return nil
}

// remove takes s out, and reports whether it was there.
func (l *Link) remove(s *driver.Side) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.all.Remove(s) {
		return false
	}
	if !l.local {
		delete(l.sides, sideKey{s.ID(), s.Which()})
	}
	return true
}

// find returns the side with that key, or nil. It finds nothing on the local link.
func (l *Link) find(key sideKey) *driver.Side {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sides[key]
}

// Contexts returns all sides on the link.
func (l *Link) Contexts() []*driver.Side {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.AppendSeq(make([]*driver.Side, 0, l.all.Len()), l.all.All())
}

// isShared reports whether a context or a request is shared with the peer.
func (l *Link) isShared() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.isIdle()
}

// echo records that the peer has answered a Ping.
func (l *Link) echo(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.liveness.Heard(now)
}

// acknowledged records when the peer has last acknowledged a message.
func (l *Link) acknowledged(at time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.liveness.Acknowledged(at)
}

// refused records that a message to the peer found no subscriber. It returns a function that reports whether,
// as of this call, the peer had answered since a given time.
func (l *Link) refused(now time.Time, mayReconnect bool) (heardSince func(time.Time) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.liveness.Refused(now)
	l.mayReconnect = mayReconnect
	liveness := l.liveness
	return liveness.HeardSince
}

// beat checks whether the peer is alive. If it is lost, why is the reason. Otherwise idle is the number of consecutive
// beats in which the link was idle; if that is 0, the caller must ping the peer. connected says whether this node has
// its connection to the broker, and reconnected whether that has come back since the last beat.
func (l *Link) beat(now time.Time, connected, reconnected bool, limits actorcontext.Limits) (why string, idle int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isIdle() {
		l.idle++
		return "", l.idle
	}
	l.idle = 0
	if reconnected { // The connection dropped and came back between two beats.
		l.liveness.Restored(now)
	}
	l.liveness.Connected(now, connected)
	// A peer that has been silent since this node's outage may still be reconnecting to the same broker.
	if o := l.table.outage; now.Sub(o.began) < limits.Grace && l.lastFrame.Load() < o.lastBeat {
		l.liveness.WasAway(o.began)
	}
	if l.isReconnecting() { // The peer gives itself that time, too.
		limits.Refusal = limits.Grace
		limits.Silence = max(limits.Silence, limits.Grace+l.table.host.Cfg.Heartbeat)
	}
	if why = l.liveness.Lost(now, limits); why != "" {
		l.liveness = actorcontext.NewLink(now) // New contexts must not be lost because of the same silence.
	}
	return why, 0
}

// retire marks the link as gone if it has been idle for more than idleBeats, and reports whether it is gone.
func (l *Link) retire() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.gone = l.gone || l.idle > idleBeats && l.isIdle() // A context may have been added since the beat.
	l.retired.Store(l.gone)
	return l.gone
}

// IsLocal reports whether l is the node's link with itself.
func (l *Link) IsLocal() bool { return l.local }

// Enter adds the two sides of a local call that is already running.
func (l *Link) Enter(parent, child *driver.Side) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all.Add(parent)
	l.all.Add(child)
}

// Remove takes s out of the tables, and passes its message counts to the meter. A second call does nothing.
func (l *Link) Remove(s *driver.Side) {
	if meter := l.table.host.Observer.Meter; l.remove(s) && meter != nil { // Traffic takes a lock, so skip it if possible.
		sent, received, _ := s.Traffic()
		meter.Moved(sent, received)
	}
}

// SendControl sends a control message to the peer. It never waits.
func (l *Link) SendControl(msg *actorcontext.Message) { l.table.SendControl(l.id.UUID, msg) }

// SendControlWait sends a control message to the peer, and may wait for room. It calls accepted when the port takes the
// message.
func (l *Link) SendControlWait(msg *actorcontext.Message, accepted func()) {
	l.table.sendControlWait(l, msg, accepted)
}
