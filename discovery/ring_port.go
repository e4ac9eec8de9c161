package discovery

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/tandem-actors/tandem/fault"
)

// A RingPort is a node's address in the ring of all processes. It answers pings from the start, but gossips only once a
// registrar has admitted the node to the ring. Until then the node is a guest, and costs the members nothing.
type RingPort struct {
	addr      string
	ring      *Ring              // it has the sockets, and is opened on admission
	config    *memberlist.Config // of the ring
	guest     memberList
	isMember  bool // owned by run until it has ended
	wg        sync.WaitGroup
	closeOnce sync.Once
	closeErr  error
}

// An applyFunc function asks a registrar to admit the node at addr to the ring. It returns the addresses of members, or
// that the ring is full. If it returns neither, it is called again later.
type applyFunc func(ctx context.Context, addr string) (members []string, isFull bool)

// openRingPort opens the port of cfg, and applies for membership in the background. cfg.Find is used only by a member.
func openRingPort(cfg RingConfig, apply applyFunc) (*RingPort, error) {
	r, c, err := newRing(cfg)
	if err != nil {
		return nil, err
	}
	p := &RingPort{ring: r, config: c}
	if err := r.group.listen(c); err != nil {
		return nil, fmt.Errorf("join membership: %w", err)
	}
	guest := *c
	guest.Transport = packetsOnly{c.Transport}
	guest.ProbeInterval, guest.GossipInterval = 0, 0
	// No broadcast fits into a packet. Otherwise the answer to a ping would announce the guest to the ring.
	guest.UDPBufferSize = 0
	if p.guest, err = memberlist.Create(&guest); err != nil {
		return nil, fmt.Errorf("join membership: %w", r.group.abandon(c, err))
	}
	p.addr = p.guest.LocalNode().Address()
	done, stop := context.WithCancelCause(context.Background())
	r.stop = stop
	p.wg.Go(func() {
		members := p.awaitAdmission(done, apply)
		_ = p.guest.Shutdown() // It never fails.
		if members == nil {
			return
		}
		r.group.savedAddrs = members
		if err := r.group.start(done, c); err != nil {
			c.Logger.Printf("[ERR] %v", err)
			return
		}
		p.isMember = true
	})
	return p, nil
}

// awaitAdmission returns addresses of members once the node is admitted, or nil when ctx is done. A node for which the
// ring was full does not apply again: nodes that start later fill the ring up.
func (p *RingPort) awaitAdmission(ctx context.Context, apply applyFunc) (members []string) {
	next := time.NewTimer(0)
	defer next.Stop()
	for isFull := false; ; {
		select {
		case <-next.C:
			p.ring.group.applyKeys()
			if !isFull {
				if members, isFull = apply(ctx, p.addr); len(members) > 0 && !isFull {
					return members
				}
			}
			next.Reset(rejoinPause())
		// Members try to join the addresses of former members, one of which the guest may have now.
		case conn := <-p.config.Transport.StreamCh():
			_ = conn.Close()
		case <-ctx.Done():
			return nil
		}
	}
}

// Addr returns the host and port at which registrars reach the node.
func (p *RingPort) Addr() string { return p.addr }

// Close closes the port. A member leaves the ring, as [Ring.Close] says. Close may be called twice.
func (p *RingPort) Close(ctx context.Context) error {
	p.closeOnce.Do(func() {
		p.ring.stop(fault.ErrClosed)
		p.wg.Wait()
		if p.isMember {
			p.closeErr = p.ring.Close(ctx)
			return
		}
		p.ring.group.closePorts(p.config)
	})
	return p.closeErr
}

// packetsOnly lends the packets of a transport to a memberlist, which gets no streams and cannot close it.
type packetsOnly struct{ memberlist.Transport }

func (packetsOnly) StreamCh() <-chan net.Conn { return nil }
func (packetsOnly) Shutdown() error           { return nil }
