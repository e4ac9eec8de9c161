package server

import (
	"time"

	"github.com/tandem-actors/tandem/discovery/internal/membership"
	"github.com/tandem-actors/tandem/discovery/internal/wire"
	"github.com/tandem-actors/tandem/identity"
)

// serveRing tells nodes where the ring of all processes is, so that they need no addresses for it, and whether it has
// room for them. It also probes the nodes that the ring has lost.
func (r *Registrar) serveRing() error {
	ring := r.cfg.Ring
	if ring == nil {
		return nil
	}
	stop := membership.OnLoss(ring, func(id identity.UUID) {
		r.enqueue(input{Message: &wire.Message{Kind: wire.KindEvidence, Node: id}})
	})
	r.unsubscribe = append(r.unsubscribe, stop)
	admissions := membership.Admissions{Ring: ring} // The bus calls the handler for one message at a time.
	unsubscribe, err := r.cfg.Bus.Subscribe(r.subjects.Ring(), wire.QueryQueue, func(_, reply string, data []byte) {
		// Publishing on a bus that is down could block.
		if reply == "" || r.cfg.Bus.Err() != nil {
			return
		}
		var q wire.SeedsMessage
		isApplicant := wire.Unmarshal(data, &q) == nil && q.Applicant != identity.UUID{}
		answer := wire.SeedsMessage{
			Version: wire.Version, Addrs: membership.SampleAddrs(ring), IsFull: isApplicant && !admissions.Admit(time.Now(), q.Applicant),
		}
		_ = r.cfg.Bus.Publish(reply, "", wire.Marshal(answer)) // If it is lost, the node asks again.
	})
	if err != nil {
		return err
	}
	r.unsubscribe = append(r.unsubscribe, unsubscribe)
	return nil
}

// answersPing reports whether the instance of p answers in the ring of all processes, as a member or as a guest.
func (r *Registrar) answersPing(p probe) bool {
	switch ring := r.cfg.Ring; {
	case ring == nil:
		return false
	case p.guestAddr != "":
		return ring.PingAt(p.node.UUID, p.guestAddr)
	default:
		return ring.Ping(p.node.UUID)
	}
}
