package transport

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// receive handles a message from the bus, or from the backup connection via if that is not nil. It takes the
// sender from the subject, which a broker can enforce. A batch that names a different sender is forged, and
// is dropped.
func (p *Port) receive(class Class, subject string, data []byte, via Bus) {
	peer, ok := peerOf(subject)
	if !ok {
		p.malformed.Add(1)
		return
	}
	p.recordArrival(peer, via)
	p.receiveFrom(peer, class, data)
}

// receiveFrom handles a message from an authenticated peer, on any kind of connection. If the message is the
// next batch in order, receiveFrom passes its frames to the Receiver.
func (p *Port) receiveFrom(peer identity.UUID, class Class, data []byte) {
	if !p.readers.Enter() {
		return
	}
	defer p.readers.Leave()
	p.reading[class].Lock()
	defer p.reading[class].Unlock()
	// The broker or the handshake has proved peer, and a message must not speak for another node.
	if len(data) < batchPrefix || identity.UUID(data[1:]) != peer {
		p.malformed.Add(1)
		return
	}
	if data[0] == signalTag && p.receiveSignal(peer, data) {
		return
	}
	h, frames, err := parseBatch(data)
	if err != nil || h.sender == p.self {
		p.malformed.Add(1)
		return
	}
	now := time.Now()
	if h.number == 0 {
		p.receiveAcks(now, class, &h)
		return
	}
	// Unless it returns nil, lockSender has locked from.deliverMu and p.mu.
	from := p.lockSender(now, class, h.sender)
	if from == nil {
		return
	}
	defer from.deliverMu.Unlock()
	v, lost := p.table.receive(now, from, class, &h, len(data))
	isMany := v == batchAccepted && h.frames > fewFrames
	if isMany {
		p.delivering++
		p.updateIdle()
	}
	p.wakeWriter()
	p.mu.Unlock()
	if lost {
		p.receiver.Lost(from.id, errReset)
	}
	if v == batchAccepted {
		p.framesIn.Add(uint64(h.frames))
		for frame := []byte(nil); len(frames) > 0; {
			frame, frames = nextFrame(frames)
			p.receiver.Receive(from.id, class, frame)
		}
	}
	if v == batchAccepted || v == batchGap { // Only these can make an acknowledgment urgent.
		p.endDelivery(from, isMany)
	}
}

// isCopied reports whether the Receiver will keep no frame of a batch.
func (p *Port) isCopied(from identity.UUID, batch []byte) bool {
	copier, ok := p.receiver.(interface{ Copies(frame []byte) bool })
	further, hasFurther := p.receiver.(interface {
		CopiesFrom(from identity.UUID, frame []byte) bool
	})
	h, frames, err := parseBatch(batch)
	ok = ok && err == nil && h.sender == from
	for frame := []byte(nil); ok && len(frames) > 0; {
		frame, frames = nextFrame(frames)
		ok = copier.Copies(frame) || hasFurther && further.CopiesFrom(from, frame)
	}
	return ok
}

// receiveAcks handles a batch without a number, which carries only acknowledgments.
func (p *Port) receiveAcks(now time.Time, class Class, h *header) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if from := p.table.peers[h.sender]; from != nil { // An unknown peer has nothing to acknowledge.
		p.table.receive(now, from, class, h, 0)
		p.wakeWriter()
	}
}

// lockSender returns the peer that sent a batch, with its deliverMu and p.mu locked. If the table has no room
// for a new peer, it returns nil and holds neither lock. p.reading[class] must be held.
func (p *Port) lockSender(now time.Time, class Class, sender identity.UUID) *peer {
	for {
		from := p.recent[class]
		if from == nil || from.id != sender {
			p.mu.Lock()
			from = p.table.peerForReceive(now, sender)
			p.mu.Unlock()
			p.recent[class] = from
		}
		if from == nil {
			return nil
		}
		from.deliverMu.Lock()
		p.mu.Lock()
		// A sweep may have removed the peer while p.mu was not held. In that case, look it up again.
		if !from.isForgotten {
			return from
		}
		p.mu.Unlock()
		from.deliverMu.Unlock()
		p.recent[class] = nil
	}
}

// endDelivery runs after the Receiver has got a batch. isCounted says that the batch has raised p.delivering. Then push
// has sent nothing meanwhile, and endDelivery wakes the writer. It also queues the acknowledgments for the peer if they
// are urgent. That waits until now, because a reply could have carried them.
func (p *Port) endDelivery(from *peer, isCounted bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if isCounted {
		p.delivering--
		p.updateIdle()
	}
	isUrgent := from.in.isUrgent()
	if isUrgent {
		p.table.queueAck(from)
	}
	if isCounted || isUrgent {
		p.wakeWriter()
	}
}

// handleNoResponders handles a broker's notice that a control message found no subscriber, which is called a
// miss. It calls Receiver.Unreachable, and may start a failover. via is the backup connection on which the
// notice arrived, or nil.
func (p *Port) handleNoResponders(subject string, via Bus) {
	if !p.readers.Enter() {
		return
	}
	defer p.readers.Leave()
	peer, ok := peerOf(subject)
	if !ok {
		p.malformed.Add(1)
		return
	}
	p.mu.Lock()
	to := p.table.peers[peer]
	if to != nil && to.isStaleMiss(via) {
		p.mu.Unlock()
		return
	}
	mayReconnect := to != nil && to.mayReconnect
	p.table.recordMiss(time.Now(), to)
	p.wakeWriter()
	p.mu.Unlock()
	p.unreachable.Add(1)
	p.reportMiss(peer, mayReconnect)
	// Start the failover only now. The Receiver must learn of the miss before a backup connection finds the
	// peer.
	if to != nil && p.backups.dialer != nil {
		isAlone := len(p.backups.dialer.BrokerAddrs()) < 2
		p.mu.Lock()
		defer p.mu.Unlock()
		p.table.recordNoSubscriber(time.Now(), to, isAlone)
		p.startBackups()
		p.wakeWriter()
	}
}
