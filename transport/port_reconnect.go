package transport

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/reconnect"
)

// noticeInterval is how often a port repeats to an active peer whether its bus may reconnect. A notice can get lost.
const noticeInterval = 2 * time.Second

// A reconnectNotice is what a peer was last told about whether this node's bus may reconnect.
type reconnectNotice struct {
	mayReconnect bool
	sentAt       time.Time // zero if the peer was never told
}

// update reports whether the peer must be told of mayReconnect now, and if so records that. A node that has always had a
// plain connection sends no notices.
func (n *reconnectNotice) update(now time.Time, mayReconnect bool) bool {
	isStale := !n.sentAt.IsZero() && now.Sub(n.sentAt) >= noticeInterval
	if mayReconnect == n.mayReconnect && !isStale {
		return false
	}
	*n = reconnectNotice{mayReconnect, now}
	return true
}

// takeNotice returns the notice to send ahead of the next message to a peer, or nil. So the peer knows from the first
// message of a call what the end of this node's subscription means. p.mu must be held.
func (p *Port) takeNotice(now time.Time, to *peer) *outMsg {
	if !to.notice.update(now, reconnect.IsExpected(p.bus)) {
		return nil
	}
	return &outMsg{subject: to.lanes[Control].subject, data: signalMsg{MayReconnect: &to.notice.mayReconnect}.encode(p.self)}
}

// recordNotice records what a node says about its bus. The notice may be its first message.
func (t *table) recordNotice(now time.Time, node identity.UUID, mayReconnect bool) {
	if from := t.peerForReceive(now, node); from != nil {
		from.mayReconnect = mayReconnect
	}
}

// reportMiss tells the Receiver that node has no subscription, and whether it has said that it may reconnect.
func (p *Port) reportMiss(node identity.UUID, mayReconnect bool) {
	if r, ok := p.receiver.(interface{ Reconnecting(node identity.UUID) }); ok && mayReconnect {
		r.Reconnecting(node)
		return
	}
	p.receiver.Unreachable(node)
}
