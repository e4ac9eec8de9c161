package discovery

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
)

// serveRing tells nodes where the ring of all processes is, so that they need no addresses for it, and whether it has
// room for them. It also probes the nodes that the ring has lost.
func (r *Registrar) serveRing() error {
	ring := r.cfg.Ring
	if ring == nil {
		return nil
	}
	stop := onRingLoss(ring, func(id identity.UUID) {
		r.enqueue(input{message: &message{Kind: kindEvidence, Node: id}})
	})
	r.unsubscribe = append(r.unsubscribe, stop)
	admissions := admissions{Ring: ring} // The bus calls the handler for one message at a time.
	unsubscribe, err := r.cfg.Bus.Subscribe(r.subjects.Ring(), queryQueue, func(_, reply string, data []byte) {
		// Publishing on a bus that is down could block.
		if reply == "" || r.cfg.Bus.Err() != nil {
			return
		}
		var q seedsMessage
		isApplicant := unmarshal(data, &q) == nil && q.Applicant != identity.UUID{}
		if isApplicant {
			r.onLoop(func() { admissions.IsLarge = r.core.live >= largeCluster })
		}
		answer := seedsMessage{
			Version: release.Protocol, Addrs: sampleAddrs(ring), IsFull: isApplicant && !admissions.Admit(time.Now(), q.Applicant),
		}
		_ = r.cfg.Bus.Publish(reply, "", marshal(answer)) // If it is lost, the node asks again.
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
