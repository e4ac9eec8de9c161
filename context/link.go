package actorcontext

import "time"

// A Link decides whether a peer node is lost, from the events that its driver reports. Like a [Machine], it
// has no clock and does no I/O.
//
// Only an echo (the peer's answer to a ping) or an acknowledgment counts as a sign of life, because only
// these prove that both directions work. If this node hears the peer but the peer does not hear this node,
// the link is lost for both.
type Link struct {
	// heard is the time of the last echo, or else of the link's creation or this node's last reconnect.
	heard time.Time
	// refused is when a message to the peer first found no subscriber after heard, or zero.
	refused time.Time
	// down is when this node lost its broker connection, or zero while it is connected.
	down time.Time
	// blind is the start of a past outage of this node that no echo has followed yet, or zero. While it is
	// set, refusals are ignored, because the peer may still be reconnecting.
	blind time.Time
}

// Limits are the timeouts of a [Link].
type Limits struct {
	// Silence is how long a peer may stay without an echo.
	Silence time.Duration
	// Refusal is how long a peer may have no subscription. It is longer than
	// a reconnect takes and shorter than Silence.
	Refusal time.Duration
	// Grace is how long this node or the peer may be disconnected from the broker.
	Grace time.Duration
}

// maxRefusalDelay is how soon after the last echo a refusal must begin in order to count. A later refusal may
// only mean that the broker has disconnected a stalled peer, so Limits.Silence applies instead.
const maxRefusalDelay = 3 * time.Second

// NewLink returns a link that begins now.
func NewLink(now time.Time) Link { return Link{heard: now} }

// Heard records an echo. It may have come by a direct connection, so it does not end the time that this
// node has been without a broker.
func (l *Link) Heard(now time.Time) { *l = Link{heard: now, down: l.down} }

// Acknowledged records that the peer confirmed at the given time that it hears this node. That counts as an
// echo, because a real echo may be delayed behind data.
func (l *Link) Acknowledged(at time.Time) {
	if l.down.IsZero() && at.After(l.heard) && at.After(l.refused) {
		l.Heard(at)
	}
}

// HeardSince reports whether an echo came after t.
func (l *Link) HeardSince(t time.Time) bool { return l.heard.After(t) }

// Refused records that a message to the peer found no subscriber.
func (l *Link) Refused(now time.Time) {
	if l.refused.IsZero() && l.blind.IsZero() {
		l.refused = now
	}
}

// IsRefused reports whether the peer has been refusing since its last echo.
func (l *Link) IsRefused() bool { return !l.refused.IsZero() }

// Connected records whether this node is connected to the broker. While it is not, the peer's silence proves
// nothing. The peer may have lost the same broker, so after a reconnect it gets Grace from the start of the
// outage to return, and at least the whole of Silence.
func (l *Link) Connected(now time.Time, connected bool) {
	switch {
	case !connected && l.down.IsZero():
		l.down = now
	case connected && !l.down.IsZero():
		since := l.blind // Keep the start of an earlier outage if no echo followed it.
		if since.IsZero() {
			since = l.down
		}
		*l = Link{heard: now, blind: since}
	}
}

// Restored records that this node lost and regained its connection since the last call of [Link.Connected].
// The caller must call Connected next. If an echo arrived after the earlier loss, Grace starts again.
func (l *Link) Restored(now time.Time) {
	if l.down.IsZero() || l.heard.After(l.down) {
		l.down = now
	}
}

// WasAway records that this node lost its connection at the given time, possibly before the link was created,
// and has not heard from the peer since. The peer then has Grace to return, as with [Link.Connected].
func (l *Link) WasAway(since time.Time) {
	if l.blind.IsZero() {
		l.blind, l.refused = since, time.Time{}
	}
}

// Lost returns why the peer counts as gone, or "" while it does not.
func (l *Link) Lost(now time.Time, limits Limits) string {
	round := func(d time.Duration) string { return d.Round(time.Millisecond).String() }
	switch {
	case !l.down.IsZero():
		if away := now.Sub(l.down); away >= limits.Grace {
			return "this node has had no connection for " + round(away)
		}
	case l.IsRefused() && now.Sub(l.refused) >= limits.Refusal && l.refused.Sub(l.heard) < maxRefusalDelay:
		return "it can no longer be reached"
	case now.Sub(l.heard) >= limits.Silence && (l.blind.IsZero() || now.Sub(l.blind) >= limits.Grace):
		return "no echo for " + round(now.Sub(l.heard))
	}
	return ""
}
