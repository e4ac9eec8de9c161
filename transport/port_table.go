package transport

import (
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

const (
	// maxPeers is how many peers are remembered. Beyond it those go that
	// nothing waits for and that have been quiet for forgetAfter. If there are
	// none, peers that this node sends to are remembered all the same, and
	// batches of new ones are refused: they come again.
	maxPeers    = 8192
	forgetAfter = 2 * time.Minute
	// forgetOwing is the same for a peer that was not reached when it was to
	// be told that frames are missing.
	forgetUnreportedAfter = 10 * time.Minute
	// sweepDelay keeps strangers from having the table swept all the time.
	sweepDelay = time.Second

	// sessionIdle is how long a session lasts without batches. It is over
	// before the receiver may have forgotten it.
	sessionIdle = time.Minute
)

// A table is the logic of a port: what waits for its peers, what is on its way to them, and what
// has been received. It does no I/O and has no clock. It is not safe for concurrent use.
//
// What one node sends to another belongs to a session, which both classes share. Batches are
// numbered within session and class. The receiver accepts a batch only if it is the next one, and a
// session only if its number is higher than all before. If everything before has been acknowledged,
// a new session begins unnoticed. Otherwise each of its batches says that frames are missing.
type table struct {
	realm    string
	self     identity.UUID
	grace    time.Duration
	versions Versions

	peers    map[identity.UUID]*peer
	recent   *peer // the peer that was sent to last, or nil
	sweepAt  int   // with so many peers, quiet ones are forgotten
	swept    time.Time
	sessions uint64 // the number of the newest, of all peers

	directPeers   map[identity.UUID]*peer // those that have a road
	directTimeout time.Duration           // see DirectConfig
	blocked       []*directConn           // out of use, and to be ended
	restoredAt    time.Time               // when the bus last came back

	failovers    map[identity.UUID]*peer // those that have one; nil: the bus has no backup connections
	needsBackups bool                    // a failover has begun, and the backups have not been told

	ready         [2]list[*lane] // by class: lanes that may send, in order of service
	ackQueue      list[*peer]    // to get their acknowledgments at once
	controlStreak int            // messages taken since there was last no control to send
	ackBuf        []byte         // buffer for a message of acknowledgments alone

	timers         peerHeap  // those with deadlines; each once
	dueNow         []*peer   // buffer of tick
	wakeAt         time.Time // not after the first of the deadlines; zero if there is none
	isDown         bool      // the bus has refused a message: send nothing
	downUntil      time.Time // when isDown: then try again
	isDisconnected bool      // the bus has accepted nothing since it refused a message

	spare   []*batch // at most spareBatches
	serial  uint64   // of the newest batch
	unsent  int      // batches not yet published
	waiting int      // bytes of what waits
	unacked int      // cost of all windows
	flushes []*flushWaiter
	losses  []loss // to be reported; at most one for each call of tick and peer
	stats   Stats  // only what the table counts
}

// A peer is what a port knows about another node.
type peer struct {
	id identity.UUID

	// handover is held while the receiver gets a batch of the peer, so that the batches of both
	// classes arrive one after the other. The table does not use it.
	deliverMu sync.Mutex

	version        uint8 // in which to write to it; zero: the newest
	isVersionKnown bool  // it has sent something, so version is known
	needsRefusal   bool  // it must be told which versions this node speaks
	versionErr     error // why the two cannot talk to each other, or nil

	failover failover
	isAbsent bool // the only broker has found no subscription of it since its last message

	direct     directState
	in         incoming
	lanes      [2]lane   // by class
	session    uint64    // of what is sent; zero if none has begun
	isDirty    bool      // its batches say that frames are missing
	needsReset bool      // those of the next session will say so
	sentAt     time.Time // when the newest batch was first published
	usedAt     time.Time // when a batch came or went
	ackedAt    time.Time // when it last acknowledged something new

	checkAt   time.Time // if it is in the table's active: no later than its next deadline
	heapIndex int       // and where

	isScheduled, isAckQueued bool // in the table's active, acks
	isForgotten              bool // no longer in the table
	next                     *peer
}

func (p *peer) link() **peer { return &p.next }

// A loss is a peer whose link was lost, and why.
type loss struct {
	node identity.UUID
	err  error
}

func newTable(realm string, self identity.UUID, grace time.Duration) *table {
	return &table{realm: realm, self: self, grace: grace, peers: make(map[identity.UUID]*peer), directPeers: make(map[identity.UUID]*peer), sweepAt: maxPeers}
}

// receiver returns the peer to send to. It adds new ones without a limit.
func (t *table) peerForSend(now func() time.Time, id identity.UUID) *peer {
	if p := t.recent; p != nil && p.id == id {
		return p
	}
	p := t.peers[id]
	if p == nil {
		if len(t.peers) >= t.sweepAt {
			t.sweep(now())
			t.sweepAt = max(maxPeers, 2*len(t.peers)) // So that sweeps stay rare.
		}
		p = t.add(id)
	}
	t.recent = p
	return p
}

// sender returns the peer that has sent something, or nil if there is no room for a new one.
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

func (t *table) add(id identity.UUID) *peer {
	p := &peer{id: id}
	for class := range p.lanes {
		p.lanes[class] = newLane(p, t.realm, t.self, Class(class))
	}
	t.peers[id] = p
	return p
}

// sweep forgets the peers that have been quiet for long.
func (t *table) sweep(now time.Time) {
	t.swept, t.recent = now, nil
	for id, p := range t.peers {
		limit := forgetAfter
		if p.needsReset {
			limit = forgetUnreportedAfter
		}
		limit = max(limit, 2*t.grace) // For that long it may repeat batches.
		if !p.isScheduled && !p.isAckQueued && p.isIdle() && p.direct.conn == nil && now.Sub(p.usedAt) >= limit {
			p.isForgotten = true
			delete(t.peers, id)
		}
	}
}

// isSettled reports whether the peer has acknowledged everything that was published.
func (p *peer) isAllAcked() bool {
	return p.lanes[Control].window.first == nil && p.lanes[Data].window.first == nil
}

// isIdle reports whether, in addition, nothing waits to be published.
func (p *peer) isIdle() bool {
	return p.isAllAcked() && p.lanes[Control].waiting.first == nil && p.lanes[Data].waiting.first == nil
}

// receive handles a batch of p. It processes the acknowledgments first. If the batch is numbered,
// it then says what happens with the frames. If lost is set, frames that p sent before will never
// come.
func (t *table) receive(now time.Time, p *peer, class Class, h *header, size int) (v batchResult, lost bool) {
	t.recordVersion(p, h.version)
	p.direct.misses, p.isAbsent = 0, false
	// A peer asks for both classes again when it has a new connection. The way to it may be another one now.
	isBack := h.acks[Control].resend && h.acks[Data].resend
	for c, a := range h.acks {
		if a.session != 0 && a.session == p.session {
			l := &p.lanes[c]
			l.acknowledge(now, a.number, a.resend, t.release)
			if isBack {
				l.pace = pace{}
			}
			t.markReady(l)
		}
	}
	if h.number == 0 {
		return batchAccepted, false
	}
	p.usedAt = now
	v, lost = p.in.receive(now, class, h, size)
	if lost && p.session == 0 && p.isIdle() {
		p.needsReset = false // See giveUp. It has ended everything from before, and must not end what begins now.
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

// wakeSenders lets everyone who waits for room try again.
func (t *table) wakeSenders() {
	for _, p := range t.peers {
		p.lanes[Control].wake()
		p.lanes[Data].wake()
	}
}

// tell sends acknowledgments to p at once.
func (t *table) queueAck(p *peer) {
	if !p.isAckQueued {
		p.isAckQueued = true
		t.ackQueue.push(p)
	}
}

// tellAll sends all acknowledgments at once that were waiting for a batch to carry them.
func (t *table) queueAllAcks() {
	for _, p := range t.peers {
		if !p.in.due().IsZero() {
			t.queueAck(p)
		}
	}
}

// isTold reports whether everything accepted has been published, including repetitions and urgent
// acknowledgments, unless the bus accepts nothing.
func (t *table) isDrained() bool { return t.unsent == 0 && !t.hasWork() }

// isHeard reports whether every batch that matters, up to a serial number, has been acknowledged or
// given up.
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
