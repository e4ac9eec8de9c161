package transport

import (
	"context"
	"errors"
	"runtime"
	"time"

	"github.com/tandem-actors/tandem/fault"
)

// write publishes what push does not, and checks deadlines, until the port is closed. A stalled
// connection blocks it, but blocks senders only when their lane is full.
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
		case p.isPublishing, !p.publish(now) && !p.isDone(now): // Looking for acks may have been the last thing to do.
			p.sleep()
		}
	}
}

// isDone reports whether the port is closed and has nothing left to publish.
func (p *Port) isDone(now time.Time) bool {
	return p.closed && !p.isPublishing && (p.table.isDrained() || p.isBusClosed || !now.Before(p.deadline))
}

// publish publishes the next message and reports whether there was one. It releases p.mu meanwhile;
// nobody else publishes.
func (p *Port) publish(now time.Time) bool {
	msg, ok := p.table.take(now)
	if !ok {
		return false
	}
	via, backup := msg.peer.direct.conn, msg.peer.failover.via
	if via == nil && p.direct != nil && !p.closed && p.table.shouldOffer(now, msg.peer) {
		p.direct.invite(msg.peer)
	}
	p.isPublishing, p.framesInAtPublish = true, p.framesIn.Load()
	p.updateIdle()
	p.mu.Unlock()
	err := p.transmit(&msg, via, backup)
	p.mu.Lock()
	p.isPublishing, p.publishedAt = false, time.Now()
	p.updateIdle()
	p.isBusClosed = errors.Is(err, fault.ErrClosed)
	p.table.published(p.publishedAt, msg, err)
	return true
}

// carry sends a message over a road, or else over a backup connection, or else by the bus. The first
// two may be nil. A node without a broker gives up its roads, too: nobody else could find its work, or
// cancel it.
func (p *Port) transmit(msg *outMsg, via *directConn, backup Bus) error {
	down := p.bus.Err()
	if via != nil {
		class := Control
		if msg.lane != nil {
			class = msg.lane.class
		}
		if (down == nil || p.isMoving(down)) && via.send(byte(class), msg.data) == nil {
			return nil
		}
		via.shutdown()
	}
	if backup != nil && backup.Publish(msg.subject, msg.reply, msg.data) == nil {
		return nil
	}
	if errors.Is(down, ErrDisconnected) {
		return down // Publish would wait while nats.go tries a silent broker.
	}
	return p.bus.Publish(msg.subject, msg.reply, msg.data)
}

// moveTime is how long a bus may take to move to another broker if it tries a silent one first.
const moveTimeout = loginTimeout + connectTimeout

// isMoving reports whether the bus, whose Err is down, has lost its broker less than moveTime ago.
func (p *Port) isMoving(down error) bool {
	bus, ok := p.bus.(*NATS)
	return ok && errors.Is(down, ErrDisconnected) && bus.Outage() < moveTimeout
}

// report ends blocked roads, and tells the receiver of losses. It releases p.mu meanwhile.
func (p *Port) reportLosses() {
	for _, c := range p.table.blocked {
		_ = c.tcp.SetLinger(0) // Or the kernel would go on sending what the bus now repeats.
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

// sleep waits until there may be something to do. It releases p.mu meanwhile.
func (p *Port) sleep() {
	if p.closed && !p.isPublishing { // Otherwise whoever publishes wakes the writer.
		p.table.scheduleTick(p.deadline)
	}
	p.armTimer()
	p.isAsleep = true
	p.updateIdle()
	if p.wasSoon {
		p.ticket, p.wasSoon = p.seat.Take(), false
	}
	ticket := p.ticket
	p.mu.Unlock()
	isPassed := p.seat.Wait(context.Background(), ticket)
	isTimer := false
	select {
	case <-p.work:
		if !isPassed {
			runtime.Gosched() // Let others send first: with many callers, ten frames share a batch instead of two.
		}
	case <-p.timer.C:
		isTimer = true
	}
	p.mu.Lock()
	p.isAsleep, p.ticket = false, 0
	p.updateIdle()
	if isTimer {
		p.timerAt = time.Time{}
	}
}

// note records for Push whether the table will be checked anyway. p.mu is held, as it is while a
// frame is offered, so no frame is overlooked.
func (p *Port) updateIdle() { p.isIdle.Store(p.isAsleep && !p.isPublishing) }

// wakeWriter wakes the writer if there is something to do for it. p.mu is held.
func (p *Port) wakeWriter() {
	switch {
	case !p.isAsleep: // The writer checks the table before it sleeps.
	case p.closed, !p.isPublishing && p.table.hasWork(), len(p.table.losses) > 0:
		p.isAsleep = false
		p.updateIdle()
		p.signal()
		p.seat.Wake(p.ticket)
	default:
		p.armTimer()
	}
}

// signal ends the writer's sleep, once it has left its seat.
func (p *Port) signal() {
	select {
	case p.work <- struct{}{}:
	default: // The writer has not taken the last signal yet.
	}
}

// arm sets the timer to when something is due. p.mu is held.
func (p *Port) armTimer() {
	at := p.table.wakeAt
	if at.IsZero() || !p.timerAt.IsZero() && !at.Before(p.timerAt) {
		return // It does no harm if the timer fires too early.
	}
	p.timerAt = at
	p.timer.Reset(time.Until(at))
}

// A restorer is a bus that reports when its connection is back. With other buses, the port finds
// out by trying.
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
