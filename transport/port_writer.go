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
func (p *Port) write() {
	defer p.timer.Stop()
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		now := time.Now()
		p.table.tick(now)
		p.startBackups()
		p.report()
		switch {
		case p.isDone(now):
			p.table.abandon()
			return
		case p.isBusy, !p.publish(now) && !p.isDone(now): // Looking for acks may have been the last thing to do.
			p.sleep()
		}
	}
}

// isDone reports whether the port is closed and has nothing left to publish.
func (p *Port) isDone(now time.Time) bool {
	return p.closed && !p.isBusy && (p.table.isTold() || p.isGone || !now.Before(p.deadline))
}

// publish publishes the next message and reports whether there was one. It releases p.mu meanwhile;
// nobody else publishes.
func (p *Port) publish(now time.Time) bool {
	pc, ok := p.table.take(now)
	if !ok {
		return false
	}
	via, backup := pc.peer.way.road, pc.peer.failover.via
	if via == nil && p.direct != nil && !p.closed && p.table.wantsRoad(now, pc.peer) {
		p.direct.invite(pc.peer)
	}
	p.isBusy, p.heard = true, p.framesIn.Load()
	p.note()
	p.mu.Unlock()
	err := p.carry(&pc, via, backup)
	p.mu.Lock()
	p.isBusy, p.busyAt = false, time.Now()
	p.note()
	p.isGone = errors.Is(err, fault.ErrClosed)
	p.table.published(p.busyAt, pc, err)
	return true
}

// carry sends a message over a road, or else over a backup connection, or else by the bus. The first
// two may be nil. A node without a broker gives up its roads, too: nobody else could find its work, or
// cancel it.
func (p *Port) carry(pc *parcel, via *road, backup Bus) error {
	down := p.bus.Err()
	if via != nil {
		class := Control
		if pc.lane != nil {
			class = pc.lane.class
		}
		if (down == nil || p.isMoving(down)) && via.send(byte(class), pc.data) == nil {
			return nil
		}
		via.end()
	}
	if backup != nil && backup.Publish(pc.subject, pc.reply, pc.data) == nil {
		return nil
	}
	if errors.Is(down, ErrDisconnected) {
		return down // Publish would wait while nats.go tries a silent broker.
	}
	return p.bus.Publish(pc.subject, pc.reply, pc.data)
}

// moveTime is how long a bus may take to move to another broker if it tries a silent one first.
const moveTime = loginTimeout + connectTimeout

// isMoving reports whether the bus, whose Err is down, has lost its broker less than moveTime ago.
func (p *Port) isMoving(down error) bool {
	bus, ok := p.bus.(*NATS)
	return ok && errors.Is(down, ErrDisconnected) && bus.Outage() < moveTime
}

// report ends blocked roads, and tells the receiver of losses. It releases p.mu meanwhile.
func (p *Port) report() {
	for _, r := range p.table.blocked {
		_ = r.tcp.SetLinger(0) // Or the kernel would go on sending what the bus now repeats.
		r.end()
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
	if p.closed && !p.isBusy { // Otherwise whoever publishes wakes the writer.
		p.table.wake(p.deadline)
	}
	p.arm()
	p.isAsleep = true
	p.note()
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
	p.note()
	if isTimer {
		p.timerAt = time.Time{}
	}
}

// note records for Push whether the table will be checked anyway. p.mu is held, as it is while a
// frame is offered, so no frame is overlooked.
func (p *Port) note() { p.isIdle.Store(p.isAsleep && !p.isBusy) }

// wakeWriter wakes the writer if there is something to do for it. p.mu is held.
func (p *Port) wakeWriter() {
	switch {
	case !p.isAsleep: // The writer checks the table before it sleeps.
	case p.closed, !p.isBusy && p.table.mayTake(), len(p.table.losses) > 0:
		p.isAsleep = false
		p.note()
		p.signal()
		p.seat.Wake(p.ticket)
	default:
		p.arm()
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
func (p *Port) arm() {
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
