package server

import (
	"github.com/tandem-actors/tandem/discovery/internal/membership"
	"github.com/tandem-actors/tandem/discovery/internal/wire"
	"github.com/tandem-actors/tandem/identity"
)

// serveRing tells nodes where the ring of all processes is, so that they need no addresses for it. It also
// probes the nodes that the ring has lost.
func (r *Registrar) serveRing() error {
	ring := r.cfg.Ring
	if ring == nil {
		return nil
	}
	stop := membership.OnLoss(ring, func(id identity.UUID) {
		r.enqueue(input{Message: &wire.Message{Kind: wire.KindEvidence, Node: id}})
	})
	r.unsubscribe = append(r.unsubscribe, stop)
	unsubscribe, err := r.cfg.Bus.Subscribe(r.subjects.Ring(), wire.QueryQueue, func(_, reply string, _ []byte) {
		// Publishing on a bus that is down could block.
		if reply == "" || r.cfg.Bus.Err() != nil {
			return
		}
		answer := wire.Marshal(wire.SeedsMessage{Version: wire.Version, Addrs: membership.SampleAddrs(ring)})
		_ = r.cfg.Bus.Publish(reply, "", answer) // If it is lost, the node asks again.
	})
	if err != nil {
		return err
	}
	r.unsubscribe = append(r.unsubscribe, unsubscribe)
	return nil
}

// isMember reports whether a process answers in the ring of all processes.
func (r *Registrar) isMember(node identity.UUID) bool {
	return r.cfg.Ring != nil && r.cfg.Ring.Ping(node)
}
