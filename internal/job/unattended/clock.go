// Package unattended counts the time for which a run has been without a reader. The dispatcher uses it for queued runs,
// and a node for those that it has.
//
// The rules:
//
//   - U1. Time counts only while a dispatcher answers.
//   - U2. Time does not count while the client's gateway is away, up to [MaxGatewayAway].
//   - U3. After either kind of outage, the client has at least [Reconnect] left.
//   - U4. If its gateway has fallen silent, the client has at least [Notice] left.
//   - U5. U3 adds at most [MaxAdded] in all, so a run also ends if outages keep coming.
package unattended

import "time"

const (
	// MaxGatewayAway ends the wait for a gateway that may never come back.
	//
	// Limit (runs): Wait for a client whose gateway is away, while the rest of the cluster works: {}. The time of
	// `--unattended` begins to count.
	MaxGatewayAway = 15 * time.Minute
	// Reconnect covers an attempt to connect that gets no answer, and the pause before the next.
	Reconnect = 15 * time.Second
	// MaxAdded is enough for 20 outages in a row, between which the client has not attached.
	MaxAdded = 20 * Reconnect
	// Notice covers the 30 seconds after which clients give up a silent stream, and their next attempt.
	Notice = 30*time.Second + Reconnect
	// MaxStep is the longest time between two observations. After a longer one, the observer itself was away.
	MaxStep = 5 * time.Second
	// lateStep is what counts of a longer step. On a slow link, all steps may be that long.
	lateStep = time.Second
)

// An Access says whether a client could attach.
type Access int

// The values of an [Access].
const (
	Open      Access = iota
	NoGateway        // The dispatcher answers, but the client's gateway is away.
	NoServer         // No dispatcher answers.
)

// A Clock counts down the time of one run. It does no I/O, and is not safe for concurrent use.
type Clock struct {
	left    time.Duration
	excused time.Duration // The time that U2 has left out.
	added   time.Duration // The time that U3 has added.
}

// Start returns a countdown for a run that may go on for limit without a connected client. isCut says that the last
// client's gateway fell silent instead of reporting a disconnect. The client then gets at least Notice, which it needs
// to detect that and reconnect.
func Start(limit time.Duration, isCut bool) Clock {
	if isCut {
		limit = max(limit, Notice)
	}
	return Clock{left: limit}
}

// Pass counts down the time that a run may go on without a client. step is the time since the last call. Time counts
// only while the client could have connected: not without a server, and not for the first MaxGatewayAway without its
// gateway, which may never come back. After each outage, the client gets time to reconnect.
//
// A step above MaxStep means that the caller itself was stalled, which is an outage, too. A small part of it, lateStep,
// still counts, because on a slow link all steps may be that long.
func (c *Clock) Pass(step time.Duration, access Access) {
	switch {
	case access == NoServer:
		c.allowReconnect()
	case step > MaxStep:
		c.Pass(lateStep, access)
		c.allowReconnect()
	case access == NoGateway && c.excused < MaxGatewayAway:
		c.excused += step
		c.allowReconnect()
	default:
		c.left = max(0, c.left-step)
	}
}

// allowReconnect raises the time that is left to Reconnect after an outage, as far as MaxAdded allows (U3, U5).
func (c *Clock) allowReconnect() {
	more := min(max(0, Reconnect-c.left), MaxAdded-c.added)
	c.left += more
	c.added += more
}

// Left returns the time that must still count. At zero, the run is canceled.
func (c *Clock) Left() time.Duration { return c.left }
