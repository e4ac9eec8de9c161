package transport

import (
	"errors"
	"runtime"
	"time"

	"github.com/tandem-actors/tandem/fault"
)

// writeLoop is the port's writer goroutine. Until the port is closed, it handles timeouts and publishes the
// messages that push does not. A stalled connection blocks the writer, but blocks senders only when their
// lane is full.
func (p *Port) writeLoop() {
	defer p.timer.Stop()
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		now := time.Now()
		p.table.tick(now)
		p.startBackups()
		p.reportLosses()
		switch {
		case p.isDone(now):
			p.table.abandon()
			return
		// Check isDone again before sleeping: publish may have emptied ackQueue without finding a message.
		case p.isPublishing, !p.publish(now) && !p.isDone(now):
			p.sleep()
		}
	}
}

// isDone reports whether the writer may exit. The port must be closed, and either everything is published,
// the bus is closed, or the deadline has passed.
func (p *Port) isDone(now time.Time) bool {
	if !p.closed || p.isPublishing {
		return false
	}
	return p.table.isDrained() || p.isBusClosed || !now.Before(p.deadline)
}

// publish publishes the next message and reports whether there was one. p.mu must be held. It is released
// during the I/O, while isPublishing keeps other goroutines from publishing.
func (p *Port) publish(now time.Time) bool {
	msg, ok := p.table.take(now)
	if !ok {
		p.sendHeld(nil)
		return false
	}
	via, backup := msg.peer.direct.conn, msg.peer.failover.via
	allowsDirect := p.direct != nil && !p.closed
	// Only messages that go through a broker count toward a proposal of a direct connection.
	if via == nil && allowsDirect && p.table.shouldPropose(now, msg.peer) {
		p.direct.invite(msg.peer)
	}
	isFollowed := len(msg.data) > batchSize/2 && len(msg.data) <= batchSize && msg.lane.isReady
	notice := p.takeNotice(now, msg.peer)
	p.isPublishing, p.framesInAtPublish = true, p.framesIn.Load()
	p.updateIdle()
	p.mu.Unlock()
	p.sendHeld(via)
	if notice != nil {
		_ = p.transmit(notice, via, backup, false) // It is repeated, and msg meets the same error.
	}
	err := p.transmit(&msg, via, backup, isFollowed)
	p.mu.Lock()
	p.isPublishing, p.publishedAt = false, time.Now()
	p.updateIdle()
	p.isBusClosed = errors.Is(err, fault.ErrClosed)
	p.table.published(p.publishedAt, msg, err)
	return true
}

// sendHeld sends the messages that a direct connection holds back, unless the next message uses that connection.
func (p *Port) sendHeld(next *directConn) {
	if p.holding != nil && p.holding != next {
		p.holding.sendHeld()
		p.holding = nil
	}
}

// transmit sends msg over the direct connection via, or else over the backup connection, or else over the
// bus. via and backup may be nil. isFollowed says that msg is a full batch, and that the next one of its lane is ready.
//
// A node that has lost its broker also ends its direct connections, unless it is just moving to another
// broker. Without a broker, other nodes could neither find nor cancel its work.
func (p *Port) transmit(msg *outMsg, via *directConn, backup Bus, isFollowed bool) error {
	down := p.bus.Err()
	if via != nil {
		class := Control
		if msg.lane != nil {
			class = msg.lane.class
		}
		send := via.send
		p.holding = nil
		if isFollowed {
			send, p.holding = via.sendLater, via
		}
		if (down == nil || p.isMoving(down)) && send(byte(class), msg.data) == nil {
			return nil
		}
		via.shutdown() // The message goes another way, and the connection's goroutines detach it.
	}
	if backup != nil && backup.Publish(msg.subject, msg.reply, msg.data) == nil {
		return nil
	}
	if errors.Is(down, ErrDisconnected) {
		return down // Publish would wait while nats.go tries a silent broker.
	}
	return p.bus.Publish(msg.subject, msg.reply, msg.data)
}

// isMoving reports whether the bus has only just lost its broker, and may be moving to another. down is the
// result of the bus's Err.
func (p *Port) isMoving(down error) bool {
	return p.backups.dialer != nil && errors.Is(down, ErrDisconnected) && p.backups.dialer.IsMoving(p.bus)
}

// reportLosses shuts down the direct connections that have timed out, and calls Receiver.Lost for each lost
// link. p.mu must be held, and is released during those calls.
func (p *Port) reportLosses() {
	for _, c := range p.table.blocked {
		c.tcp.discardUnsent() // The bus now resends it.
		c.shutdown()
	}
	p.table.blocked = nil
	losses := p.table.losses
	if len(losses) == 0 {
		return
	}
	p.table.losses = nil
	p.mu.Unlock()
	for _, l := range losses {
		p.receiver.Lost(l.node, l.err)
	}
	p.mu.Lock()
}

// sleep blocks the writer until it is woken or the timer fires. p.mu must be held, and is released meanwhile.
func (p *Port) sleep() {
	if p.closed && !p.isPublishing { // If another goroutine is publishing, it wakes the writer afterwards.
		p.table.scheduleTick(p.deadline)
	}
	p.armTimer()
	p.isAsleep = true
	p.updateIdle()
	p.mu.Unlock()
	isTimer := false
	select {
	case <-p.work:
		// Let other senders run first. With many callers, ten frames then share a batch instead of two.
		runtime.Gosched()
	case <-p.timer.C:
		isTimer = true
	}
	p.mu.Lock()
	p.isAsleep = false
	p.updateIdle()
	if isTimer {
		p.timerAt = time.Time{} // The timer has fired, so armTimer must set it anew.
	}
}

// updateIdle recomputes isIdle for Push. p.mu must be held. Frames are offered under the same lock, so a
// frame is either found by the goroutine that is active, or its Push sees that the port is idle.
func (p *Port) updateIdle() { p.isIdle.Store(p.isAsleep && !p.isPublishing && p.delivering == 0) }

// wakeWriter wakes the writer if it has work now, and otherwise sets the timer for its next deadline. p.mu
// must be held.
func (p *Port) wakeWriter() {
	if !p.isAsleep { // The writer checks the table before it sleeps.
		return
	}
	switch {
	case p.closed, !p.isPublishing && p.table.hasWork(), len(p.table.losses) > 0:
		p.isAsleep = false
		p.updateIdle()
		select {
		case p.work <- struct{}{}:
		default: // The writer has not taken the last signal yet.
		}
	default:
		p.armTimer()
	}
}

// armTimer makes the timer fire no later than the table's next deadline. p.mu must be held.
func (p *Port) armTimer() {
	at := p.table.wakeAt
	if at.IsZero() || !p.timerAt.IsZero() && !at.Before(p.timerAt) {
		return // It does no harm if the timer fires too early.
	}
	p.timerAt = at
	p.timer.Reset(time.Until(at))
}

// A restorer is a bus that reports when its connection is back. With other buses, the port finds out when a
// publish succeeds again.
type restorer interface {
	// OnRestore calls f each time, until stop is called.
	OnRestore(f func()) (stop func())
}

// restore is called by the bus when its connection is back.
func (p *Port) restore() {
	p.restored.Add(1)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.table.restore(time.Now())
	p.wakeWriter()
}
