package transport

import (
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

const (
	maxBackups  = 8                      // the most backup connections of a port; further brokers get none
	probeEvery  = 250 * time.Millisecond // the interval of probes, for each peer and backup connection
	backupRetry = time.Second            // the minimum pause between two dials of a broker
	backupIdle  = 30 * time.Second       // a backup connection closes after this long without a failover
)

// backups are the connections that a port opens for failovers, one to each broker. That includes the
// broker of the primary connection, because a firewall may have dropped only that connection.
type backups struct {
	dialer  busFailover     // nil if the bus cannot open backup connections
	closing context.Context // canceled when the port closes
	close   context.CancelFunc
	wg      sync.WaitGroup
	count   atomic.Int32       // len(all)
	all     map[string]*backup // by address; guarded by the port's mu
}

// A backup maintains the backup connection to one broker address. Its goroutine, run, owns bus, dialAt and
// peers.
type backup struct {
	port   *Port
	addr   string
	wake   chan struct{} // signals that a failover has begun; has a buffer of one
	broker string        // the broker's ID while connected; guarded by the port's mu

	bus    Bus                         // nil while not connected
	dialAt time.Time                   // the earliest time for the next dial
	peers  map[identity.UUID]*listener // the peers that bus subscribes to
}

// A listener holds a backup's subscriptions to the messages of one peer.
type listener struct {
	unsubscribe []func()
	probedAt    time.Time
}

// startBackups does nothing unless a failover has begun since its last call. It then starts a backup for each
// known broker that has none, and wakes all backups. p.mu must be held.
func (p *Port) startBackups() {
	if !p.table.needsBackups || p.closed {
		return
	}
	p.table.needsBackups = false
	s := &p.backups
	for _, addr := range s.dialer.BrokerAddrs() {
		if s.all[addr] == nil && len(s.all) < maxBackups {
			b := &backup{port: p, addr: addr, wake: make(chan struct{}, 1)}
			s.all[addr] = b
			s.count.Add(1)
			s.wg.Go(b.run)
		}
	}
	for _, b := range s.all {
		select {
		case b.wake <- struct{}{}:
		default: // A signal is already pending.
		}
	}
}

// stop closes all backups and waits for them. It is called when the port closes.
func (s *backups) stop() {
	if s.dialer != nil {
		s.close()
		s.wg.Wait()
	}
}

// flushBackups waits until the messages on backup connections have reached their brokers.
func (p *Port) flushBackups(ctx context.Context) {
	used := make(map[Bus]bool)
	p.mu.Lock()
	for _, to := range p.table.failovers {
		if via := to.failover.via; via != nil {
			used[via] = true
		}
	}
	p.mu.Unlock()
	for via := range used {
		_ = via.Flush(ctx) // If the connection has ended, its batches are resent on the primary one.
	}
}

// recordArrival tells the table on which connection a message from a peer arrived. Without backups, which is
// the usual case, it returns without locking.
func (p *Port) recordArrival(from identity.UUID, via Bus) {
	if p.backups.count.Load() == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.table.recordArrival(time.Now(), p.table.peers[from], via)
	p.wakeWriter()
}

// run serves the failovers of the port, until there has been none for backupIdle or the port closes.
func (b *backup) run() {
	defer b.disconnect()
	tick := time.NewTicker(probeEvery / 2) // At probeEvery, a tick that is slightly early would skip a probe.
	defer tick.Stop()
	for usedAt := time.Now(); ; {
		if b.bus != nil && b.bus.Err() != nil {
			b.disconnect()
		}
		peers, isProbing, ok := b.pendingPeers(time.Since(usedAt) >= backupIdle)
		if !ok {
			return
		}
		if len(peers) > 0 {
			usedAt = time.Now()
		}
		if b.bus == nil && isProbing { // Dial only while a peer has yet to be reached.
			b.connect()
		}
		if b.bus != nil && b.serve(peers) != nil {
			b.disconnect()
		}
		select {
		case <-tick.C:
		case <-b.wake:
		case <-b.port.backups.closing.Done():
			return
		}
	}
}

// pendingPeers returns the peers that are in failover, and whether any of them needs probes. If there are
// none and mayRetire is set, it removes b from the port, and ok is false.
func (b *backup) pendingPeers(mayRetire bool) (peers map[identity.UUID]*peer, isProbing, ok bool) {
	p := b.port
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.table.failovers) == 0 && mayRetire {
		delete(p.backups.all, b.addr)
		p.backups.count.Add(-1)
		return nil, false, false
	}
	for _, to := range p.table.failovers {
		isProbing = isProbing || to.isProbing()
	}
	return maps.Clone(p.table.failovers), isProbing, true
}

// connect dials the broker and subscribes to its no-responders notices. It does nothing before dialAt, or
// while the primary connection is down, because that connection is then trying all brokers itself.
func (b *backup) connect() {
	p := b.port
	if time.Now().Before(b.dialAt) || p.bus.Err() != nil {
		return
	}
	bus, broker, err := p.backups.dialer.DialBackup(p.backups.closing, b.addr)
	b.dialAt = time.Now().Add(backupRetry)
	if err != nil {
		return
	}
	b.bus, b.peers = bus, make(map[identity.UUID]*listener)
	if !b.claim(broker) {
		b.dialAt = time.Now().Add(failoverIdle) // Another backup serves that broker, so wait longer.
		b.disconnect()
		return
	}
	if _, err = bus.Subscribe(noRespondersSubject(p.table.realm, p.self, "*"), "", func(subject, _ string, _ []byte) { p.handleNoResponders(subject, bus) }); err != nil {
		b.disconnect()
	}
}

// claim records that b is connected to broker. It returns false if another backup already is, which happens
// when a broker has several addresses.
func (b *backup) claim(broker string) bool {
	b.port.mu.Lock()
	defer b.port.mu.Unlock()
	for _, other := range b.port.backups.all {
		if other.broker == broker {
			return false
		}
	}
	b.broker = broker
	return true
}

// disconnect closes the connection, if there is one.
func (b *backup) disconnect() {
	if b.bus == nil {
		return
	}
	// The port resends what Close loses. No handler runs after Close, so no failover can pick this bus again.
	_ = b.bus.Close()
	p := b.port
	p.mu.Lock()
	defer p.mu.Unlock()
	p.table.dropBackup(time.Now(), b.bus)
	p.wakeWriter()
	b.bus = nil
	b.broker = ""
	b.peers = nil
}

// serve makes the connection subscribe to exactly these peers, and sends the probes that are due.
func (b *backup) serve(peers map[identity.UUID]*peer) error {
	for id, l := range b.peers {
		if peers[id] == nil {
			for _, unsubscribe := range l.unsubscribe {
				unsubscribe()
			}
			delete(b.peers, id)
		}
	}
	for id, to := range peers {
		if b.peers[id] == nil {
			if err := b.listen(id); err != nil {
				return err
			}
		}
		b.probe(to, b.peers[id])
	}
	return nil
}

// listen subscribes to the messages of a peer.
func (b *backup) listen(from identity.UUID) error {
	p := b.port
	bus := b.bus
	l := new(listener)
	b.peers[from] = l
	var errs []error
	for _, class := range []Class{Control, Data} {
		unsubscribe, err := bus.Subscribe(classSubject(p.table.realm, p.self, class, from.String()), "", func(subject, _ string, data []byte) {
			p.receive(class, subject, data, bus)
		})
		l.unsubscribe, errs = append(l.unsubscribe, unsubscribe), append(errs, err)
	}
	return errors.Join(errs...)
}

// probe sends a probe to a peer if one is due. l is that peer's listener, and records when the last one was sent.
func (b *backup) probe(to *peer, l *listener) {
	p, now := b.port, time.Now()
	var data []byte
	p.mu.Lock()
	if to.isProbing() && now.Sub(l.probedAt) >= probeEvery {
		data = p.table.probeMessage(to)
	}
	p.mu.Unlock()
	if data != nil {
		l.probedAt = now
		_ = b.bus.Publish(to.lanes[Control].subject, "", data) // The next probe follows anyway.
	}
}
