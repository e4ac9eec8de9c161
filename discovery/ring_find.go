package discovery

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"

	"github.com/fxamacker/cbor/v2"
	"github.com/google/uuid"

	"github.com/tandem-actors/tandem/identity"
)

// Nodes ask a registrar where the ring of all processes is, so they need no addresses for it.

// maxSeeds limits the addresses in an answer to [FindRing].
const maxSeeds = 16

// A seedsMessage is the request of [FindRing] and, with Addrs, the answer.
type seedsMessage struct {
	Version uint8    `cbor:"0,keyasint"`
	Addrs   []string `cbor:"1,keyasint"`
}

// ring is where nodes ask a registrar for addresses of ring members.
func (s subjects) ring() string { return s.prefix + "reg.ring" }

// serveRing answers nodes that look for the ring, and probes nodes that the ring has lost.
func (r *Registrar) serveRing() error {
	ring := r.cfg.Ring
	if ring == nil {
		return nil
	}
	stop := ring.onChange(func(p peer) {
		if id, err := uuid.Parse(p.name); err == nil && !p.alive {
			r.enqueue(input{message: &message{Kind: kindEvidence, Node: id}})
		}
	})
	r.unsubscribe = append(r.unsubscribe, stop)
	unsubscribe, err := r.cfg.Bus.Subscribe(r.subjects.ring(), queryQueue, func(_, reply string, _ []byte) {
		if reply == "" || r.cfg.Bus.Err() != nil {
			return
		}
		answer := must(cbor.Marshal(seedsMessage{wireVersion, ring.sampleAddrs()}))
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

// sampleAddrs returns up to maxSeeds addresses: this member's, and those of random others.
func (r *group) sampleAddrs() []string {
	addrs := []string{r.addr()}
	alive := r.members()
	rand.Shuffle(len(alive), func(i, j int) { alive[i], alive[j] = alive[j], alive[i] })
	for _, p := range alive {
		if p.name != r.self && len(addrs) < maxSeeds {
			addrs = append(addrs, p.addr)
		}
	}
	return addrs
}

// FindRing asks a registrar for addresses of members of the ring of all processes. It returns an error if no
// registrar is a member.
func FindRing(ctx context.Context, bus Bus, realm string) ([]string, error) {
	s, err := newSubjects(realm)
	if err != nil {
		return nil, fmt.Errorf("find membership: %w", err)
	}
	ctx, stop := context.WithTimeout(ctx, queryWait)
	defer stop()
	data, err := bus.Request(ctx, s.ring(), must(cbor.Marshal(seedsMessage{Version: wireVersion})))
	if err != nil {
		return nil, fmt.Errorf("find membership: %w", err)
	}
	var answer seedsMessage
	if err := decoder.Unmarshal(data, &answer); err != nil {
		return nil, fmt.Errorf("find membership: %w", err)
	}
	if !canRead(answer.Version) || len(answer.Addrs) > maxSeeds {
		return nil, fmt.Errorf("find membership: an answer of version %d with %d addresses", answer.Version, len(answer.Addrs))
	}
	var errs []error
	for _, addr := range answer.Addrs {
		_, _, err := net.SplitHostPort(addr)
		errs = append(errs, err)
	}
	return answer.Addrs, errors.Join(errs...)
}
