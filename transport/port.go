package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A Class separates urgent frames from bulk data.
type Class uint8

// The classes of frames. There is no order between them: each has a subject of its own.
const (
	// Control is for frames that are few and small, such as cancels. They overtake data, and sending them
	// never waits for room.
	Control Class = iota
	// Data is for bulk frames. Sending them waits while the queue for the peer is full.
	Data
)

const (
	defaultGrace = 10 * time.Second

	// maxGrace keeps 2*grace, which the table computes, from overflowing.
	maxGrace = 100 * 365 * 24 * time.Hour

	// closeGrace limits how long Close keeps publishing the frames that were accepted before it.
	closeGrace = time.Second
)

// A Receiver gets what arrives at a [Port].
//
// The port calls its methods from several goroutines at the same time: from its writer, and for each
// connection from one goroutine per class and one for Unreachable. For each peer, calls of Receive and of a
// Lost that the peer caused come one at a time. The methods must not block, and must not close the port or
// its bus.
type Receiver interface {
	// Receive gets a frame from a node. The frames of one node and class arrive once and in the
	// order in which they were sent. The frame belongs to the receiver.
	//
	// A receiver may also have a method Copies(frame []byte) bool, which the port may call before Receive, from
	// several goroutines at once. If it returns true, the frame is valid only until Receive returns.
	// The same holds for a further method CopiesFrom(from identity.UUID, frame []byte) bool.
	Receive(from identity.UUID, class Class, frame []byte)
	// Unreachable reports that the broker found no subscriber for a control frame sent to node. The node has
	// ended, is cut off, or is so new that this node's broker does not know it yet. The frame is sent again
	// until the link is lost.
	//
	// A receiver may also have a method Reconnecting(node identity.UUID). The port calls that instead if the node
	// has said that it may lose its connection and live, as it does behind a proxy.
	Unreachable(node identity.UUID)
	// Lost reports that frames between this node and another are missing for good, and why. The node has
	// acknowledged nothing for [PortConfig.Grace], or it has dropped or forgotten what it had sent to this
	// one. Whatever Receive gets from the node after this call was sent after the loss.
	//
	// The port tells the other node by itself, so Lost must not call Forget: two nodes that answered each
	// other's losses in that way would never stop.
	Lost(node identity.UUID, err error)
}

// A PortConfig configures a [Port]. The zero PortConfig works.
type PortConfig struct {
	// Realm separates clusters that share a bus. If empty, it is [identity.DefaultRealm].
	Realm string
	// Grace is how long a node may leave everything unacknowledged before the link to it is lost. A
	// slow node that acknowledges something is not lost. If zero, it is 10 seconds.
	Grace time.Duration
}

// A Port is one node's end of its links with all other nodes. Between two ports, frames arrive once
// and in order, whatever the bus drops, repeats or reorders, until one side gives up on the other.
// It is safe for concurrent use.
type Port struct {
	bus         Bus
	self        identity.UUID
	receiver    Receiver
	unsubscribe []func()
	readers     gate // shut by Close, so that the receiver is not called afterwards

	// reading serializes the readers of each class. The bus, backup connections and direct connections may
	// all deliver batches at the same time.
	reading [2]sync.Mutex

	// recent caches the last sender of each class, which saves a lookup under mu. It is guarded by reading.
	recent [2]*peer

	writer  sync.WaitGroup // waits for writeLoop
	work    chan struct{}  // wakes the writer; has a buffer of one
	timer   *time.Timer    // wakes the writer when something is due
	backups backups

	framesIn, malformed, unreachable, restored atomic.Uint64

	// isIdle is set while the writer sleeps, no goroutine is publishing, and delivering is 0. Push reads it without
	// locking mu.
	isIdle atomic.Bool

	mu                sync.Mutex // guards all below
	table             *table
	direct            *direct     // nil until OpenDirect is called
	holding           *directConn // the connection that holds messages back, or nil; only publish uses it
	timerAt           time.Time   // when timer fires; zero if it is not set
	isAsleep          bool        // the writer is waiting for work
	isPublishing      bool        // a goroutine is in publish; only one may be at a time
	delivering        int         // readers that are passing more than fewFrames to the Receiver; see push
	publishedAt       time.Time   // when the last publish ended
	framesInAtPublish uint64      // framesIn when the last publish began
	isBusClosed       bool        // the last publish failed with fault.ErrClosed
	closed            bool        // Close has been called
	deadline          time.Time   // set by Close; frames that are unpublished by then are dropped
}

// Stats counts what a [Port] has done since Listen.
type Stats struct {
	// FramesSent and BatchesSent count what the bus has accepted, each frame and batch once.
	// BatchesResent counts repetitions.
	FramesSent, BatchesSent, BatchesResent uint64
	// FramesLost and BatchesLost count what was given up before it was acknowledged, and what Close
	// had no time to send.
	FramesLost, BatchesLost uint64
	FramesReceived          uint64
	// Duplicates counts batches that had been received before or belonged to an old epoch. Gaps
	// counts batches that arrived before an earlier one. Both are dropped.
	Duplicates, Gaps uint64
	// AcksSent counts acknowledgments that were sent alone, because there was no batch to carry
	// them.
	AcksSent uint64
	// Malformed counts dropped messages that are not valid batches.
	Malformed uint64
	// Refused counts batches of new peers that were dropped because the table of peers was full.
	Refused uint64
	// Unreachable counts the calls of Receiver.Unreachable.
	Unreachable uint64
	// WaitingBytes counts what was accepted and not yet published, KeptBytes what was published and
	// not yet acknowledged.
	WaitingBytes, KeptBytes int
}

// Listen calls [PortConfig.Listen] with defaults for everything but the realm.
func Listen(bus Bus, realm string, self identity.UUID, receiver Receiver) (*Port, error) {
	return PortConfig{Realm: realm}.Listen(bus, self, receiver)
}

// Listen opens the port of node self. From then on, receiver gets what other nodes of the realm
// send to self. The bus must outlive the port. Use each uuid for one port only: nodes that remember
// an earlier port would take the frames of a new one for duplicates.
func (c PortConfig) Listen(bus Bus, self identity.UUID, receiver Receiver) (*Port, error) {
	realm := cmp.Or(c.Realm, identity.DefaultRealm)
	if err := identity.CheckRealm(realm); err != nil {
		return nil, fmt.Errorf("listen: %w", err)
	}
	if c.Grace < 0 {
		return nil, fmt.Errorf("listen: a grace of %v", c.Grace)
	}
	p := &Port{
		bus: bus, self: self, receiver: receiver,
		work:  make(chan struct{}, 1),
		timer: time.NewTimer(0),
		table: newTable(realm, self, min(cmp.Or(c.Grace, defaultGrace), maxGrace)),
	}
	p.timer.Stop() // armTimer sets it when something is due.
	if dialer := failoverOf(bus); dialer != nil {
		p.backups.dialer = dialer
		p.backups.all = make(map[string]*backup)
		p.table.failovers = make(map[identity.UUID]*peer)
		p.backups.closing, p.backups.close = context.WithCancel(context.Background())
	}
	if err := p.subscribe(realm); err != nil {
		p.stopReceiving()
		return nil, fmt.Errorf("listen: %w", err)
	}
	p.writer.Go(p.writeLoop)
	return p, nil
}

// subscribe registers the port for its three subjects, and for the bus's notice that it has reconnected.
func (p *Port) subscribe(realm string) error {
	subscribe := func(subject string, handle func(subject, reply string, data []byte)) error {
		unsubscribe, err := p.bus.Subscribe(subject, "", handle)
		if err == nil {
			p.unsubscribe = append(p.unsubscribe, unsubscribe)
		}
		return err
	}
	if bus, ok := p.bus.(restorer); ok {
		p.unsubscribe = append(p.unsubscribe, bus.OnRestore(p.restore))
	}
	return errors.Join(
		subscribe(classSubject(realm, p.self, Control, "*"), func(subject, _ string, data []byte) { p.receive(Control, subject, data, nil) }),
		subscribe(classSubject(realm, p.self, Data, "*"), func(subject, _ string, data []byte) { p.receive(Data, subject, data, nil) }),
		subscribe(noRespondersSubject(realm, p.self, "*"), func(subject, _ string, _ []byte) { p.handleNoResponders(subject, nil) }),
	)
}

// MaxFrame returns the size in bytes of the largest frame.
func (p *Port) MaxFrame() int { return p.bus.MaxPayload() - batchHeader - frameHeader }

// Restored returns how often the connection of the bus has come back. Unlike Bus.Err, it also shows
// short absences.
func (p *Port) Restored() uint64 { return p.restored.Load() }

// Flush returns when everything that Send accepted before has reached the broker or a direct connection, or
// was given up. If ctx has no deadline, it waits for 5 seconds at most.
func (p *Port) Flush(ctx context.Context) error {
	ctx, stop := withDefaultTimeout(ctx, flushTimeout)
	defer stop()
	p.mu.Lock()
	flushed := p.table.flushed()
	p.wakeWriter() // A frame may have been offered, and not pushed.
	p.mu.Unlock()
	select {
	case <-flushed:
	case <-ctx.Done():
		return fmt.Errorf("flush: %w", context.Cause(ctx))
	}
	p.flushBackups(ctx)
	return p.bus.Flush(ctx)
}

// Heard returns a function that reports whether everything accepted before the call of Heard has
// been acknowledged or given up. Later frames do not count. Frames sent with [Port.Beat] never
// count, because a node that has shut down in order does not acknowledge them.
func (p *Port) Heard() func() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	newest := p.table.serial
	return func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.table.isAckedUpTo(newest)
	}
}

// Acknowledged returns when node last acknowledged a new batch. At that time, messages got through in both
// directions. The result is zero if the node has never done so, or if the port has forgotten the node.
func (p *Port) Acknowledged(node identity.UUID) (at time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if peer := p.table.peers[node]; peer != nil {
		at = peer.ackedAt
	}
	return at
}

// Stats returns a copy of the counters.
func (p *Port) Stats() Stats {
	p.mu.Lock()
	s := p.table.stats
	s.WaitingBytes, s.KeptBytes = p.table.waiting, p.table.unacked
	p.mu.Unlock()
	s.FramesReceived = p.framesIn.Load()
	s.Malformed, s.Unreachable = p.malformed.Load(), p.unreachable.Load()
	return s
}

// Close refuses new frames. It publishes the accepted ones and acknowledges what has arrived, so
// that no peer waits for this port. That takes a second at most, or as long as a stalled Publish of
// the bus. Then it stops receiving. It does not wait for acknowledgments: frames that the bus loses
// now are lost.
//
// The receiver is not called after Close returns. Close may be called twice, but not by the
// receiver.
func (p *Port) Close() error {
	p.mu.Lock()
	if !p.closed {
		p.closed = true
		p.deadline = time.Now().Add(closeGrace)
		// Send the last frames over the bus. Unlike a direct connection, a broker delivers what it has
		// received even after this process has ended.
		for _, to := range p.table.directPeers {
			p.table.detach(time.Now(), to).shutdown()
		}
		p.table.wakeSenders()
		p.table.queueAllAcks()
		p.wakeWriter()
	}
	p.mu.Unlock()
	p.writer.Wait()
	p.stopReceiving()
	p.direct.stop()
	return nil
}

// stopReceiving unsubscribes and waits for the last call of the receiver.
func (p *Port) stopReceiving() {
	for _, unsubscribe := range p.unsubscribe {
		unsubscribe()
	}
	p.readers.Shut()
	p.backups.stop()
}
