package entity

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// During an update, the hosts of a kind differ in their endpoints, and only Serve knows them. So a router says which
// endpoints its call wants, of which one is enough. A host that starts the entity and finds none of them is unfit: it ends
// the entity before anybody can reach it, and the router asks the next host. If no host is fit, the router asks again
// without wants, and the call gets the usual error from the actor.

const (
	maxNoted   = 1024        // How many endpoints of a kind a host remembers as present, and as missing.
	missingFor = time.Minute // How long an endpoint counts as missing. Other keys may have it.
)

var errUnfit = errors.New("no host has the endpoint")

// endpointNotes are what the starts of a kind have shown on one host. They save starts that would be in vain.
type endpointNotes struct {
	mu      sync.Mutex
	present map[string]bool          // Those that some entity has had.
	missing map[string]time.Duration // Until when, by the first endpoint that a start has wanted in vain.
}

// record notes the endpoints of a start, and reports whether they satisfy wants, which may be empty.
func (n *endpointNotes) record(now time.Duration, endpoints []driver.Endpoint, wants []string) (isFit bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.present == nil {
		n.present, n.missing = make(map[string]bool), make(map[string]time.Duration)
	}
	isFit = len(wants) == 0
	for _, e := range endpoints {
		if len(n.present) < maxNoted {
			n.present[e.Name] = true
		}
		isFit = isFit || slices.Contains(wants, e.Name)
	}
	if !isFit {
		if len(n.missing) >= maxNoted {
			clear(n.missing)
		}
		n.missing[wants[0]] = now + missingFor
	}
	return isFit
}

// An evidence is what the notes of a host say about the wants of a call.
type evidence uint8

const (
	noStarts  evidence = iota // No entity has shown its endpoints yet.
	seen                      // An entity has had one of them.
	neverSeen                 // No entity has had one, but other keys may.
	missed                    // Likewise, and a recent start for them was in vain.
)

// lookUp returns the evidence for wants, which is not empty.
func (n *endpointNotes) lookUp(now time.Duration, wants []string) evidence {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.present == nil:
		return noStarts
	case slices.ContainsFunc(wants, func(name string) bool { return n.present[name] }):
		return seen
	case now < n.missing[wants[0]]:
		return missed
	}
	return neverSeen
}

// isUnfit reports whether a start for wants is not worth trying. On a full host, it would cost another entity its state.
func (k *hosted) isUnfit(wants []string) bool {
	if len(wants) == 0 {
		return false
	}
	e := k.notes.lookUp(k.host.now(), wants)
	if e == neverSeen {
		return k.IsUniform || k.isFull()
	}
	return e == missed
}

// keeps notes the endpoints of a start, and reports whether the entity may come up. If other keys have had a wanted one,
// the cause is probably the key, and no reason to end an idle entity on each further host.
func (k *hosted) keeps(endpoints []driver.Endpoint, wants []string) bool {
	now := k.host.now()
	return k.notes.record(now, endpoints, wants) || k.notes.lookUp(now, wants) == seen && k.isFull()
}

// isPromising reports whether a call should wait for this host if the others are unfit. That includes a host that is
// full of its first starts. k may be nil.
func (k *hosted) isPromising(wants []string) bool {
	if k == nil || len(wants) == 0 {
		return false
	}
	e := k.notes.lookUp(k.host.now(), wants)
	return e == seen || e == noStarts && k.isFull()
}

func (k *hosted) isFull() bool {
	k.host.mu.RLock()
	defer k.host.mu.RUnlock()
	return k.Max > 0 && k.slots >= k.Max
}

// unfitFor returns the answer of a host that has none of wants.
func (h *Host) unfitFor(wants []string) answer {
	return answer{Verdict: unfit, Why: fmt.Sprintf("it has no endpoint %q on node %v", wants[0], h.node.ID)}
}

// wanted returns the endpoints of which the call needs one, or none if any actor will do.
func (s *search) wanted(ctx context.Context) []string {
	if s.endpoint != "" {
		return validNames([]string{s.endpoint})
	}
	wants, _ := ctx.Value(spread.WantedKey{}).([]string)
	return validNames(slices.Clone(wants))
}

// validNames removes the names that no endpoint can have.
func validNames(names []string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return identity.CheckName(name) != nil })
}

// askFitHosts has the entity started where the endpoint of the call exists, or else on any host.
func (s *search) askFitHosts(ctx context.Context, hosts []identity.ActorID) (identity.ActorID, error) {
	slices.SortFunc(hosts, byRank(s.route.Name))
	if len(hosts) > 1 {
		s.wants = s.wanted(ctx)
	}
	id, err := s.askHosts(ctx, hosts)
	s.wants = nil
	if err == errUnfit { //nolint:errorlint // It is never wrapped.
		return s.askHosts(ctx, hosts)
	}
	return id, err
}
