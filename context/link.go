package actorcontext

import "time"

// A Link decides whether a peer node counts as lost, from what its driver tells it. It is as pure as
// a [Machine].
//
// Only an echo, or an acknowledgment, is a sign of life: if this node hears the peer, but the peer does not hear this
// node, the link is lost for both (scenario H-20).
type Link struct {
	heard   time.Time // The last echo, or the beginning.
	refused time.Time // The first refusal since then, or zero.
	down    time.Time // Since when this node cannot hear anybody, or zero.
	blind   time.Time // Since when it could not, if there was no echo after that: then refusals prove nothing.
}

// Limits are the bounds of a [Link].
type Limits struct {
	// Silence is how long a peer may stay without an echo.
	Silence time.Duration
	// Refusal is how long a peer may have no subscription. It is longer than
	// a reconnect takes and shorter than Silence.
	Refusal time.Duration
	// Grace is how long the connection of a node may be away, this one's or the peer's.
	Grace time.Duration
}

// maxRefusalDelay is how soon after the last echo a refusal must begin to count. Later, it may only mean
// that the broker has given up a peer that stalls. Then Silence decides.
const maxRefusalDelay = 3 * time.Second

// NewLink returns a link that begins now.
func NewLink(now time.Time) Link { return Link{heard: now} }

// Heard records an echo. It may have come by a direct connection, so it does not end the time that this
// node has been without a broker.
func (l *Link) Heard(now time.Time) { *l = Link{heard: now, down: l.down} }

// Acknowledged records that the peer has confirmed at that time that it hears this node. That is as good
// as an echo, which may wait behind data.
func (l *Link) Acknowledged(at time.Time) {
	if l.down.IsZero() && at.After(l.heard) && at.After(l.refused) {
		l.Heard(at)
	}
}

// HeardSince reports whether an echo came after t.
func (l *Link) HeardSince(t time.Time) bool { return l.heard.After(t) }

// Refused records that nobody listened for a message to the peer.
func (l *Link) Refused(now time.Time) {
	if l.refused.IsZero() && l.blind.IsZero() {
		l.refused = now
	}
}

// IsRefused reports whether the peer has been refusing since its last echo.
func (l *Link) IsRefused() bool { return !l.refused.IsZero() }

// Connected says whether this node has a connection. While it has none, silence proves nothing.
// The peer may have lost the same broker. So it has Grace since then to come back, too, and at least
// the whole of Silence (scenario H-18).
func (l *Link) Connected(now time.Time, connected bool) {
	switch {
	case !connected && l.down.IsZero():
		l.down = now
	case connected && !l.down.IsZero():
		since := l.blind // Of an earlier absence, if there was no echo after it.
		if since.IsZero() {
			since = l.down
		}
		*l = Link{heard: now, blind: since}
	}
}

// Restored says that this node's connection was away and has come back since the last call of
// [Link.Connected], which follows. If there was an echo after the loss, Grace begins again.
func (l *Link) Restored(now time.Time) {
	if l.down.IsZero() || l.heard.After(l.down) {
		l.down = now
	}
}

// WasAway says that this node lost its connection at that time, maybe before the link began, and has not
// heard the peer since. The peer then has Grace to come back, as with [Link.Connected].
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
		return "nobody listens there any more"
	case now.Sub(l.heard) >= limits.Silence && (l.blind.IsZero() || now.Sub(l.blind) >= limits.Grace):
		return "no echo for " + round(now.Sub(l.heard))
	}
	return ""
}
