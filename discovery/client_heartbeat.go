package discovery

import (
	"time"

	"github.com/tandem-actors/tandem/internal/link/reconnect"
)

// heartbeat sends the heartbeats until the client is closed.
func (c *Client) heartbeat() {
	timer := time.NewTimer(c.cfg.Heartbeat)
	defer timer.Stop()
	var settled progress
	last := time.Now()
	due := last.Add(c.cfg.Heartbeat)
	for {
		select {
		case <-timer.C:
			now := time.Now() // Before the beat, because ticks are also lost while it waits for the lock.
			settled = c.beat(settled, now.Sub(last) >= 2*c.cfg.Heartbeat)
			last = now
			c.mu.Lock()
			due = nextBeat(due, now, c.cfg.Heartbeat, c.pacer.isPaced())
			c.mu.Unlock()
			timer.Reset(time.Until(due))
		case <-c.done.Done():
			return
		}
	}
}

// nextBeat returns the time of the beat after the one that was due. Paced nodes move theirs forward to a multiple of a
// fifth of the interval. A server then wakes once for many of them, as far as their clocks agree.
func nextBeat(due, now time.Time, interval time.Duration, isPaced bool) time.Time {
	next := due.Add(now.Sub(due).Truncate(interval) + interval)
	if isPaced {
		return next.Add(-time.Duration(next.UnixNano()) % (interval / 5))
	}
	return next
}

// beat queues the heartbeats that are due, and returns the position of the log. settled is its position at the last
// beat. wasPaused says that the process has missed a beat, which has shifted the turns of all registrars.
func (c *Client) beat(settled progress, wasPaused bool) progress {
	mayReconnect := reconnect.IsExpected(c.cfg.Bus)
	c.mu.Lock()
	defer c.mu.Unlock()
	if wasPaused {
		c.pacer.announce()
	}
	turns, isPaced := c.pacer.tick(mayReconnect)
	// A registrar that has missed an operation must not wait for its turn to notice that.
	hasWritten := c.log.progress != settled || len(c.unsent.ops) > 0
	if !isPaced || hasWritten || c.pacer.isDueForAll() {
		c.enqueueHead("")
	}
	// A turn has another subject than the operations, and may overtake them. With the newest head, it would then cause
	// a needless snapshot. Only the broker answers it, if the registrar is gone.
	for _, t := range turns {
		c.enqueue(c.subjects.Inbox(t.registrar, c.cfg.Node.UUID.String()), c.subjects.Ack(c.cfg.Node.UUID), &message{
			Kind: kindUpdate, Update: &update{Head: settled.Stamp(c.head)}, Pace: c.pacer.pace(t.next),
			GuestAddr: c.guestAddr, MayReconnect: mayReconnect,
		})
	}
	return c.log.progress
}

// sendHead publishes the head of the log. Registrars that have the whole log acknowledge it on reply, unless that
// is empty. The others pull a snapshot.
func (c *Client) sendHead(reply string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.enqueueHead(reply)
}

// announceReturn tells all registrars that a paced node has reconnected. They may suspect it, or be new to it.
func (c *Client) announceReturn() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ackTimer.reset() // Acknowledgments may have been lost with the connection.
	if c.pacer.isPaced() {
		c.enqueueHead("")
		c.pacer.announce()
	}
}

// handleRollCall sends a heartbeat to a registrar that is warming up. It also brings the refreshes of names
// forward, because that registrar cannot report the actors that ended while it was away.
func (c *Client) handleRollCall(_, _ string, data []byte) {
	m, err := decodeMessage(data)
	c.mu.Lock()
	if err != nil || !c.pacer.rollCall(m.Node, m.Has) {
		c.enqueueHead(c.subjects.Ack(c.cfg.Node.UUID))
	}
	c.mu.Unlock()
	c.lookups.mu.Lock()
	defer c.lookups.mu.Unlock()
	c.lookups.view.refreshBy(time.Now().Add(refreshAfterRollCall))
}
