package transport

import (
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/lag"
)

const (
	// maxPeers limits how many peers the table remembers. At the limit, the table forgets idle peers. If none
	// is idle, it still adds peers that this node sends to, but it drops batches from new peers, which will
	// resend them.
	maxPeers = 8192

	// forgetAfter is how long a peer must have been idle before the table may forget it.
	forgetAfter = 2 * time.Minute

	// forgetUnreportedAfter replaces forgetAfter for a peer that has not yet been told that frames were
	// dropped.
	forgetUnreportedAfter = 10 * time.Minute

	// sweepDelay is the minimum time between sweeps that unknown senders cause. Without it, each of their
	// batches would scan a full table.
	sweepDelay = time.Second

	// epochIdle is how long an epoch lasts without new batches. It is shorter than forgetAfter, so that
	// the sender starts a new epoch before the receiver can forget the old one.
	epochIdle = time.Minute
)

// A table is the state machine of a port. For each peer it tracks the batches that are queued, unacknowledged
// and received. It does no I/O and has no clock. It is not safe for concurrent use.
//
// The batches from one node to another belong to an epoch, which both classes share. They are numbered from
// 1 within each epoch and class. The receiver accepts only the next batch in order, and switches only to an
// epoch with a higher number. If all earlier batches were acknowledged, a new epoch is invisible to the
// Receiver. Otherwise the epoch is dirty: each of its batches says that frames are missing.
type table struct {
	realm string
	self  identity.UUID
	grace time.Duration // see PortConfig.Grace

	peers   map[identity.UUID]*peer
	recent  *peer     // caches the last result of peerForSend; may be nil
	sweepAt int       // the number of peers at which peerForSend sweeps
	swept   time.Time // when the last sweep ran
	epochs  uint64    // the highest epoch number used for any peer

	directPeers   map[identity.UUID]*peer // peers that have a direct connection
	directFrom    time.Time               // no direct connection is attached earlier; see [ResetDirect]
	directTimeout time.Duration           // see DirectConfig.Patience
	blocked       []*directConn           // detached after directTimeout; the writer shuts them down
	restoredAt    time.Time               // when the bus last reconnected

	// failovers holds the peers that are in failover. It is nil if the bus cannot open backup connections.
	failovers map[identity.UUID]*peer

	// needsBackups is set when a failover begins. Port.startBackups clears it.
	needsBackups bool

	ready         [2]list[*lane] // by class: lanes that have a batch to publish, in round-robin order
	ackQueue      list[*peer]    // peers whose acknowledgments must be sent now
	controlStreak int            // calls of take since the last one that found no control batch
	ackBuf        []byte         // reused for messages without frames, which have only acknowledgments

	timers peerHeap  // peers that have a deadline, each at most once
	dueNow []*peer   // reused by tick
	wakeAt time.Time // when tick must run next; may be early; zero if nothing is scheduled

	isDown    bool      // publishing is paused, because the bus has refused a message
	downUntil time.Time // when that pause ends

	// isDisconnected is also set when the bus refuses a message, but stays set until the bus works again.
	isDisconnected bool

	spare   []*batch       // batches for reuse; at most spareBatches
	serial  uint64         // the serial number of the newest batch
	unsent  int            // batches that are neither published nor dropped
	waiting int            // bytes in the waiting lists of all lanes
	unacked int            // total cost of the windows of all lanes
	flushes []*flushWaiter // pending calls of Port.Flush
	losses  []loss         // lost links that the writer has yet to report to the Receiver
	stats   Stats          // without the counters that Port keeps itself
}

// A peer is what a port knows about another node.
type peer struct {
	id identity.UUID

	// deliverMu is held while the Receiver handles a batch of this peer, so that it never handles batches of
	// both classes at once. It is locked before Port.mu. The table does not use it.
	deliverMu sync.Mutex

	isHeard bool // the peer has sent a batch

	failover failover

	// isAbsent is set when the only broker reports that the peer has no subscription. A failover cannot help
	// then. The next batch from the peer clears it.
	isAbsent bool

	mayReconnect bool            // the peer has said that the end of its subscription is no sign of its death
	notice       reconnectNotice // what this node has said about itself

	direct  directState
	in      incoming // what the peer sends to this node
	lanes   [2]lane  // by class: what this node sends to the peer
	epoch   uint64   // the outgoing epoch; zero if none is open
	isDirty bool     // the batches of epoch tell the peer that earlier frames are missing

	// needsReset is set after frames were dropped. The next epoch will be dirty, which reports the loss to
	// the peer.
	needsReset bool

	sentAt  time.Time // when the newest batch was first published
	usedAt  time.Time // when a new batch was last sent, or a numbered one received
	ackedAt time.Time // when the peer last acknowledged a new batch
	movedAt time.Time // see recordMove
	bulkAt  time.Time // when a large batch has last arrived
	gauge   lag.Gauge // outlasts epochs and connections

	checkAt   time.Time // if isScheduled: when tick looks at the peer; may be early
	heapIndex int       // if isScheduled: the position in table.timers

	isScheduled, isAckQueued bool  // whether the peer is in table.timers, and in table.ackQueue
	isForgotten              bool  // sweep has removed the peer from the table
	next                     *peer // links table.ackQueue
}

func (p *peer) link() **peer { return &p.next }

// A loss records that the link to a node was lost, and why.
type loss struct {
	node identity.UUID
	err  error
}

func newTable(realm string, self identity.UUID, grace time.Duration) *table {
	return &table{realm: realm, self: self, grace: grace, peers: make(map[identity.UUID]*peer), directPeers: make(map[identity.UUID]*peer), sweepAt: maxPeers}
}

// peerForSend returns the peer with that id, and adds it if it is new, even beyond maxPeers. now is a
// function so that the common case does not read the clock.
func (t *table) peerForSend(now func() time.Time, id identity.UUID) *peer {
	if p := t.recent; p != nil && p.id == id {
		return p
	}
	p := t.peers[id]
	if p == nil {
		if len(t.peers) >= t.sweepAt {
			t.sweep(now())
			t.sweepAt = max(maxPeers, 2*len(t.peers)) // Doubling keeps sweeps rare.
		}
		p = t.add(id)
	}
	t.recent = p
	return p
}

// peerForReceive returns the peer that sent a message, and adds it if it is new. It returns nil if the peer
// is new and the table is full.
func (t *table) peerForReceive(now time.Time, id identity.UUID) *peer {
	if p := t.peers[id]; p != nil {
		return p
	}
	if len(t.peers) >= maxPeers && now.Sub(t.swept) >= sweepDelay {
		t.sweep(now)
	}
	if len(t.peers) >= maxPeers {
		t.stats.Refused++
		return nil
	}
	return t.add(id)
}

// add adds a peer without checking maxPeers; its callers decide whether there is room.
func (t *table) add(id identity.UUID) *peer {
	p := &peer{id: id}
	for class := range p.lanes {
		p.lanes[class] = newLane(p, t.realm, t.self, Class(class))
	}
	t.peers[id] = p
	return p
}

// sweep forgets the peers that have nothing pending and have been idle for long enough.
func (t *table) sweep(now time.Time) {
	t.swept, t.recent = now, nil
	for id, p := range t.peers {
		limit := forgetAfter
		if p.needsReset {
			limit = forgetUnreportedAfter
		}
		// While the peer may still resend batches, its state is needed to recognize them as duplicates.
		limit = max(limit, 2*t.grace)
		hasPendingWork := p.isScheduled || p.isAckQueued || !p.isIdle()
		if !hasPendingWork && p.direct.conn == nil && now.Sub(p.usedAt) >= limit {
			p.isForgotten = true
			delete(t.peers, id)
		}
	}
}

// isAllAcked reports whether the peer has acknowledged every published batch.
func (p *peer) isAllAcked() bool {
	return p.lanes[Control].window.first == nil && p.lanes[Data].window.first == nil
}

// isIdle reports whether no batch for the peer is queued or unacknowledged.
func (p *peer) isIdle() bool {
	return p.isAllAcked() && p.lanes[Control].waiting.first == nil && p.lanes[Data].waiting.first == nil
}

// receive processes the header of a batch of size bytes from p, starting with its acknowledgments. The result says
// whether the caller should deliver the frames. If lost is set, frames that p sent earlier will never arrive.
func (t *table) receive(now time.Time, p *peer, class Class, h *header, size int) (v batchResult, lost bool) {
	p.isHeard = true
	p.direct.misses, p.isAbsent = 0, false // The peer is alive, whatever brokers have reported.
	p.recordMove(now, size)
	// A peer requests a resend of both classes when it has a new connection. The network path may have
	// changed, so the measured pace is discarded.
	isBack := h.acks[Control].resend && h.acks[Data].resend
	for c, a := range h.acks {
		if a.epoch != 0 && a.epoch == p.epoch { // An ack of an earlier epoch is outdated.
			l := &p.lanes[c]
			l.acknowledge(now, a.number, a.resend, t.release)
			if isBack {
				l.pace = pace{movedAt: l.last}
			}
			t.markReady(l)
		}
	}
	if h.number == 0 { // The batch carries only acknowledgments.
		return batchAccepted, false
	}
	p.usedAt = now
	v, lost = p.in.receive(now, class, h, size)
	if lost && p.epoch == 0 && p.isIdle() {
		// Both sides have given up; see giveUp. The peer has already ended all earlier work, and a dirty
		// epoch would make it end new work, too.
		p.needsReset = false
	}
	switch v {
	case batchDuplicate:
		t.stats.Duplicates++
	case batchGap:
		t.stats.Gaps++
	case batchAccepted:
	}
	t.schedule(p, p.in.due())
	return v, lost
}

// wakeSenders wakes all senders that wait for room in a lane, so that they try again.
func (t *table) wakeSenders() {
	for _, p := range t.peers {
		p.lanes[Control].wake()
		p.lanes[Data].wake()
	}
}

// queueAck makes take send the acknowledgments for p without waiting for ackDelay.
func (t *table) queueAck(p *peer) {
	if !p.isAckQueued {
		p.isAckQueued = true
		t.ackQueue.push(p)
	}
}

// queueAllAcks calls queueAck for every peer that has a delayed acknowledgment.
func (t *table) queueAllAcks() {
	for _, p := range t.peers {
		if !p.in.due().IsZero() {
			t.queueAck(p)
		}
	}
}

// isDrained reports whether every accepted batch has been published. Resends and queued acknowledgments must
// have been published too, unless the bus is down.
func (t *table) isDrained() bool { return t.unsent == 0 && !t.hasWork() }

// isAckedUpTo reports whether all batches with a serial number of at most upTo have been acknowledged or dropped. It
// ignores batches for which needsAck is not set. It looks only at the start of each list, because the lists are in the
// order of serial numbers.
func (t *table) isAckedUpTo(upTo uint64) bool {
	for _, p := range t.peers {
		for i := range p.lanes {
			for _, b := range [...]*batch{p.lanes[i].window.first, p.lanes[i].waiting.first} {
				for ; b != nil && b.serial <= upTo; b = b.next {
					if b.needsAck {
						return false
					}
				}
			}
		}
	}
	return true
}
