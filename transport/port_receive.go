package transport

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// receive handles a message of that class. If it is the next batch of its sender, the receiver gets
// its frames. The subject names the sender, too, where a broker can check it. A batch that names
// another sender is forged. via is the backup connection by which it came, or nil.
func (p *Port) receive(class Class, subject string, data []byte, via Bus) {
	peer, ok := peerOf(subject)
	if !ok {
		p.malformed.Add(1)
		return
	}
	p.recordArrival(peer, via)
	p.receiveFrom(peer, class, data)
}

// receiveFrom is receive for a message whose sender is known.
func (p *Port) receiveFrom(peer identity.UUID, class Class, data []byte) {
	if !p.readers.enter() {
		return
	}
	defer p.readers.leave()
	p.reading[class].Lock()
	defer p.reading[class].Unlock()
	if !p.checkVersion(peer, data) {
		return
	}
	h, frames, err := parseBatch(data)
	if err != nil || h.sender == p.self {
		p.malformed.Add(1)
		return
	}
	h.version = data[0]
	now := time.Now()
	if h.number == 0 {
		p.receiveAcks(now, class, &h)
		return
	}
	from := p.lockSender(now, class, h.sender)
	if from == nil {
		return
	}
	defer from.deliverMu.Unlock()
	v, lost := p.table.receive(now, from, class, &h, len(data))
	p.wakeWriter()
	p.mu.Unlock()
	if lost {
		p.receiver.Lost(from.id, errReset)
	}
	if v == batchAccepted {
		p.batchesIn.Add(1)
		p.framesIn.Add(uint64(h.frames))
		for frame := []byte(nil); len(frames) > 0; {
			frame, frames = nextFrame(frames)
			p.receiver.Receive(from.id, class, frame)
		}
	}
	if v == batchAccepted || v == batchGap {
		p.ackIfUrgent(from)
	}
}

// receiveAcks handles a batch without a number, which carries only acknowledgments.
func (p *Port) receiveAcks(now time.Time, class Class, h *header) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if from := p.table.peers[h.sender]; from != nil {
		p.table.receive(now, from, class, h, 0)
		p.wakeWriter()
	}
}

// hear returns the peer that has sent a batch, with its handover and p.mu locked, or nil if there
// is no room for a new peer. Only the reader of the class calls it.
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
		if !from.isForgotten {
			return from
		}
		p.mu.Unlock()
		from.deliverMu.Unlock()
		p.recent[class] = nil
	}
}

// confirm sends an urgent acknowledgment, unless a frame that the receiver has sent meanwhile
// carried it.
func (p *Port) ackIfUrgent(from *peer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if from.in.isUrgent() {
		p.table.queueAck(from)
		p.wakeWriter()
	}
}

// miss tells the receiver that a control batch did not reach a peer. via is the backup connection
// that reports it, or nil.
func (p *Port) handleNoResponders(subject string, via Bus) {
	if !p.readers.enter() {
		return
	}
	defer p.readers.leave()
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
	p.table.recordMiss(time.Now(), to)
	p.wakeWriter()
	p.mu.Unlock()
	p.unreachable.Add(1)
	p.receiver.Unreachable(peer)
	if to != nil && p.backups.dialer != nil { // Only now: the receiver must learn of the miss before it learns that the peer was found.
		isAlone := len(p.backups.dialer.brokerAddrs()) < 2
		p.mu.Lock()
		defer p.mu.Unlock()
		p.table.recordNoSubscriber(time.Now(), to, isAlone)
		p.startBackups()
		p.wakeWriter()
	}
}
